//go:build e2e && linux

package deploy

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// pod holds the fields of a Pod that the kubelet uses.
type pod struct {
	Metadata struct {
		Name, UID         string
		Labels            map[string]string
		DeletionTimestamp *time.Time
	}
	Spec struct {
		RestartPolicy string
		Volumes       []struct {
			Name                  string
			PersistentVolumeClaim *struct{ ClaimName string }
			Secret                *struct{ SecretName string }
		}
		Containers []struct {
			Args           []string
			Env            []envVar
			VolumeMounts   []struct{ Name, MountPath string }
			ReadinessProbe *struct{ HTTPGet struct{ Path string } }
			Lifecycle      struct {
				PreStop struct{ Exec struct{ Command []string } }
			}
		}
	}
}

type envVar struct {
	Name, Value string
	ValueFrom   struct{ FieldRef struct{ FieldPath string } }
}

// kubelet stands in for the scheduler and the kubelets of three nodes, each in its own zone. It runs each pod's container
// as a local process, with its readiness probe and preStop hook. Pod N of a StatefulSet listens on podIP(N). It
// emulates no images, Services, NetworkPolicies, liveness probes or grace periods, and a broker that exits by itself
// fails the test.
type kubelet struct {
	*controlPlane
	program string

	mu        sync.Mutex
	held      string                 // the name of a pod that stays pending
	pods      map[string]pod         // by UID
	processes map[string]*os.Process // by pod name
}

const (
	nodes    = 3
	syncTime = 250 * time.Millisecond
)

func podIP(index int) string { return fmt.Sprint("127.0.1.", index+1) }

func startKubelet(c *controlPlane, program string) *kubelet {
	k := &kubelet{controlPlane: c, program: program, pods: map[string]pod{}, processes: map[string]*os.Process{}}
	for n := range nodes {
		c.create("/api/v1/nodes", fmt.Sprintf(`{"metadata": {"name": "node-%d", "labels": {"topology.kubernetes.io/zone": "zone-%[1]d"}}}`, n))
	}
	var workers sync.WaitGroup
	c.t.Cleanup(workers.Wait)
	workers.Go(func() {
		for ctx := c.t.Context(); pause(ctx); {
			var list struct{ Items []pod }
			if c.call("GET", podsPath, "", &list) != nil {
				continue
			}
			k.mu.Lock()
			before := k.pods
			k.pods = map[string]pod{}
			for _, p := range list.Items {
				k.pods[p.Metadata.UID] = p
				if _, known := before[p.Metadata.UID]; !known {
					workers.Go(func() {
						if err := k.run(ctx, p); err != nil && ctx.Err() == nil {
							c.t.Errorf("pod %s: %v", p.Metadata.Name, err)
						}
					})
				}
			}
			k.mu.Unlock()
		}
	})
	return k
}

// pause waits for the next round of a loop, and reports whether there is one.
func pause(ctx context.Context) bool {
	time.Sleep(syncTime)
	return ctx.Err() == nil
}

// hold keeps new pods of that name pending, and releases the others.
func (k *kubelet) hold(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held = name
}

// process returns the running container of a pod, or nil.
func (k *kubelet) process(name string) *os.Process {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.processes[name]
}

func (k *kubelet) setProcess(name string, p *os.Process) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.processes[name] = p
}

func (k *kubelet) state(p pod) (held, deleted bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now, exists := k.pods[p.Metadata.UID]
	return k.held == p.Metadata.Name, !exists || now.Metadata.DeletionTimestamp != nil
}

// run takes a pod from pending to deleted.
func (k *kubelet) run(ctx context.Context, p pod) error {
	for held, deleted := k.state(p); held; held, deleted = k.state(p) {
		if deleted || !pause(ctx) {
			return nil // the API server removes a pod without a node at once
		}
	}
	name, path := p.Metadata.Name, podsPath+"/"+p.Metadata.Name
	index, _ := strconv.Atoi(p.Metadata.Labels["apps.kubernetes.io/pod-index"]) // 0 for a job
	binding := fmt.Sprintf(`{"metadata": {"name": %q}, "target": {"kind": "Node", "name": "node-%d"}}`, name, index%nodes)
	if err := k.call("POST", path+"/binding", binding, nil); err != nil {
		return nil // it has been deleted
	}
	if err := k.call("GET", path, "", &p); err != nil { // binding has added the zone label
		return err
	}
	command, err := k.container(ctx, p, podIP(index))
	if err != nil {
		return err
	}
	main := command(name, p.Spec.Containers[0].Args)
	if err := main.Start(); err != nil {
		return err
	}
	if p.Spec.RestartPolicy == "Never" {
		phase := map[bool]string{true: "Succeeded", false: "Failed"}[main.Wait() == nil]
		return k.call("PATCH", path+"/status", fmt.Sprintf(`{"status": {"phase": %q}}`, phase), nil)
	}
	k.setProcess(name, main.Process)
	exited := make(chan error, 1)
	go func() { exited <- main.Wait() }()
	if err := k.probe(ctx, p, podIP(index), exited); err != nil {
		return err
	}
	_ = command(name+"-preStop", p.Spec.Containers[0].Lifecycle.PreStop.Exec.Command[1:]).Run() // as in Kubernetes
	k.setProcess(name, nil)
	_ = main.Process.Signal(syscall.SIGTERM) // an early exit is reported next
	if err := <-exited; err != nil {
		return err
	}
	return k.call("DELETE", path, `{"gracePeriodSeconds": 0}`, nil)
}

// probe reports the pod's readiness until the pod is deleted.
func (k *kubelet) probe(ctx context.Context, p pod, ip string, exited <-chan error) error {
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for reported := ""; len(exited) == 0 && pause(ctx); {
		if _, deleted := k.state(p); deleted {
			return nil
		}
		ready := "False"
		if resp, err := client.Get("http://" + ip + ":9644" + p.Spec.Containers[0].ReadinessProbe.HTTPGet.Path); err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				ready = "True"
			}
		}
		status := fmt.Sprintf(`{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
			ready, time.Now().UTC().Format(time.RFC3339))
		if ready != reported && k.call("PATCH", podsPath+"/"+p.Metadata.Name+"/status", status, nil) == nil {
			reported = ready
		}
	}
	return fmt.Errorf("the container has exited: %v", <-exited)
}

// claimDir returns the directory that stands in for a PersistentVolumeClaim.
func (k *kubelet) claimDir(claim string) string { return filepath.Join(k.dir, "claims", claim) }

// container prepares a pod's volumes and environment, and returns a function that makes commands in them. Paths and
// wildcard addresses are rewritten, since the process shares the test's file system and network.
func (k *kubelet) container(ctx context.Context, p pod, ip string) (func(log string, args []string) *exec.Cmd, error) {
	c, dirs := p.Spec.Containers[0], map[string]string{}
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			dirs[v.Name] = k.claimDir(v.PersistentVolumeClaim.ClaimName)
			continue
		}
		var secret struct{ Data map[string][]byte }
		if err := k.call("GET", "/api/v1/namespaces/"+namespace+"/secrets/"+v.Secret.SecretName, "", &secret); err != nil {
			return nil, err
		}
		for key, data := range secret.Data {
			dirs[v.Name] = filepath.Dir(k.write(filepath.Join(p.Metadata.UID, v.Name, key), string(data)))
		}
	}
	pairs := []string{"//:", "//" + ip + ":"}
	for _, m := range c.VolumeMounts {
		pairs = append(pairs, m.MountPath, dirs[m.Name])
	}
	fields := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": namespace}
	for key, value := range p.Metadata.Labels {
		fields["metadata.labels['"+key+"']"] = value
	}
	env := []string{"STREAMBUS_LOG_DIRS=" + strings.NewReplacer(pairs...).Replace("/var/lib/streambus")} // from the image
	for _, e := range c.Env {
		value := strings.NewReplacer(pairs...).Replace(e.Value) + fields[e.ValueFrom.FieldRef.FieldPath]
		env, pairs = append(env, e.Name+"="+value), append(pairs, "$("+e.Name+")", value)
	}
	return func(log string, args []string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, k.program)
		for _, arg := range args {
			cmd.Args = append(cmd.Args, strings.NewReplacer(pairs...).Replace(arg))
		}
		cmd.Env = env
		k.logTo(log, cmd)
		return cmd
	}, nil
}
