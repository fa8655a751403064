"""The models of the protocol, the store and upstream, and of the operations' votes. Uses only the standard library."""
