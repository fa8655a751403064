"""The specification of the file store alone: the locks with which several processes share its nodes."""
