"""The steps of a program. ``System`` combines these classes, and each of their public methods is a rule."""
