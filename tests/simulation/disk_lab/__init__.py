"""A lab whose server keeps a log on its disk, for the tests of disks in both worlds."""
