"""Check partially observed traces against the protocol specification."""
