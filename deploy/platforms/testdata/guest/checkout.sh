# The unit installs without the package.
. ./lib.sh
guide install-unit
streambus topic create orders
produce orders one
holds orders one
