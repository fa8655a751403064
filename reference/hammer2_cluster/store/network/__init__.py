"""Nodes in their own processes: messages, the server, the client, and the transports between them."""
