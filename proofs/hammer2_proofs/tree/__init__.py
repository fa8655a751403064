"""Random runs of one client on the tree of the threads: several directories, indirect blocks, faults and restarts."""
