"""Work on the trees of single disks, which takes no step of the protocol."""
