"""Directories, files and snapshots, built on the cluster operations."""
