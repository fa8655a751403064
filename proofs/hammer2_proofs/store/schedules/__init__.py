"""Every schedule of the store: clients, nodes, failures and resynchronization, up to bounds."""
