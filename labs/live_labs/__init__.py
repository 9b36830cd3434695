"""The layouts, commands and experiments of labs 1 to 3 in `lab up`. Only their manifests name these modules."""
