"""Generate test vectors, measure their coverage and mutation score, and check receipts."""
