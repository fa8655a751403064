"""Where a store keeps its nodes: local images, the addresses of served nodes, and the notes beside them."""
