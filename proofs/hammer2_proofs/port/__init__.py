"""Load the plain port, or a user's copy of it, and report on it. All its checks share this."""
