"""Step 5: copy the last version to a node that lacks it."""
