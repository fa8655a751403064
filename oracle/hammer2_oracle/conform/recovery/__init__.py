"""Take a port through the steps of the plain port's theorem, with that port's own machine and search."""
