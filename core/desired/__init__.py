"""What plugins say should exist: the values, their merge, and the comparison with what is there."""
