"""CrossHair's check of the plain port's contracts."""
