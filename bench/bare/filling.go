package bare

import "os"

// Filling reports whether the storage and client suites back memory first. FILL=0 in the environment turns that off.
func Filling() bool { return os.Getenv("FILL") != "0" }
