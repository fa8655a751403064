"""One client's connection to the nodes, and the turns in which its threads use that connection."""
