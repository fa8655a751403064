"""Step 4: failed nodes, and the disks that replace them."""
