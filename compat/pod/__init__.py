"""The images and the guides, tested in containers."""
