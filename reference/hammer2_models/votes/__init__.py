"""The votes and the focus of whole operations: ``situation`` has their input and result, ``properties`` the rules."""
