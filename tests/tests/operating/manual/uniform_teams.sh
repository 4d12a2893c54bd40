# The same teams in a uniform cluster.

options=--uniform
. "$REPOSITORY/tests/tests/operating/manual/teams.sh"
