"""What the checks by CrossHair share: symbolic numbers and members, and a search that covers every path."""
