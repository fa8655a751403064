"""The compiler from kernel source to LLVM IR."""
