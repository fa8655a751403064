"""The results of running DragonFly's whole filesystem in userland (docs/reference/real-code.md)."""
