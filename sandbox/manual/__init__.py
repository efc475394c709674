"""`./loom docs`: the manual as a site. ``tools`` runs in the sandbox's environment, and starts ``generate`` in one with Zensical."""
