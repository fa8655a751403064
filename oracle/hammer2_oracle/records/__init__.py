"""Reading and checking record files of any kind."""
