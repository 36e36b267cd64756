"""An application of Django that pip installs, so that all its frames are in site-packages."""
