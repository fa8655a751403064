"""The specification: constants, decisions, properties and the protocol model. Uses only the standard library."""
