"""Publish and Subscribe as JSON over HTTP. This package only translates to the services."""
