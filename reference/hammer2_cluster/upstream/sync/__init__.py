"""The resynchronization thread of upstream HAMMER2, above stand-ins for its chains and for the other nodes."""
