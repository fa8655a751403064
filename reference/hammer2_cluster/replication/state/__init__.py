"""The protocol's state and actions, which every step goes through."""
