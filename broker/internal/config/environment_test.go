package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestInjectedVariables(t *testing.T) {
	for variable, warning := range map[string]string{
		"STREAMBUS_SERVICE_HOST=10.0.0.1":                    "",
		"STREAMBUS_SERVICE_PORT=9092":                        "",
		"STREAMBUS_SERVICE_PORT_KAFKA=9092":                  "",
		"STREAMBUS_PORT=tcp://10.0.0.1:9092":                 "",
		"STREAMBUS_PORT_9092_TCP=tcp://10.0.0.1:9092":        "",
		"STREAMBUS_BROKERS_PORT_9093_TCP_ADDR=10.0.0.1":      "",
		"STREAMBUS_LISTENER_NAME_A_PORT=tcp://10.0.0.1:9092": "",
		"STREAMBUS_VERSION=1.2.3":                            "STREAMBUS_VERSION is ignored",
		"STREAMBUS_DEPLOY_TOKEN=secret":                      "STREAMBUS_DEPLOY_TOKEN is ignored",
		"STREAMBUS_NODE_IP=10.0.0.1":                         `did you mean "node.id"?`,
		"STREAMBUS_LISTENER=PLAINTEXT://:1":                  `did you mean "listeners"?`,
	} {
		c, err := Load(Sources{Environ: []string{variable}})
		if err != nil {
			t.Errorf("%s: %v", variable, err)
			continue
		}
		got := strings.Join(c.Warnings, "\n")
		if (got == "") != (warning == "") || !strings.Contains(got, warning) || strings.Contains(got, "secret") || len(c.Unused) > 0 {
			t.Errorf("%s: %q, %v; want %q", variable, got, c.Unused, warning)
		}
	}
}

func TestNoSettingLooksLikeAServiceLink(t *testing.T) {
	for _, d := range Defs {
		if kv := fmt.Sprintf("STREAMBUS_%s=1", strings.ToUpper(strings.ReplaceAll(d.Name, ".", "_"))); serviceLink.MatchString(kv) {
			t.Errorf("%s would be ignored", kv)
		}
	}
}
