"""The resynchronization thread of current HAMMER2, above stand-ins for its chains and for the other nodes."""
