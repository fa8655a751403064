"""One module for each command. Heavy imports happen when the command runs, to keep ``--help`` fast."""
