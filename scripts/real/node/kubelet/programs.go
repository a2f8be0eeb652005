// Starts programs as a container runtime does: each in a cgroup that is named after its container, and in a PID namespace of its own.
package main

import (
	"crypto/sha256"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// A program is the only container of a pod, or a daemon of the node.
type program struct {
	// The name under which Flamelake must show it.
	service   string
	command   []string
	variables []string
	cgroup    string
	// Nil for a daemon.
	pod             object
	hasPIDNamespace bool
	process         *exec.Cmd
	ended           chan struct{}
}

// All programs of the story, also those that do not run at the moment.
var programs []*program

func hash(text string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
}

func newDaemon(service string, command ...string) *program {
	daemon := &program{service: service, command: command, cgroup: "/sys/fs/cgroup/system.slice/health.service"}
	programs = append(programs, daemon)
	return daemon
}

// A workload describes the controller of a pod.
type workload struct {
	service, version, namespace, kind, name string
	labels                                  object
}

func newPod(owner workload, suffix string, command []string) *program {
	name := owner.name + "-" + suffix
	uid, containerID := hash(name)[:32], hash("container of "+name)
	image := "registry.example.com/" + owner.service + ":" + owner.version
	pod := object{
		"apiVersion": "v1", "kind": "Pod",
		"metadata": object{
			"name": name, "namespace": owner.namespace, "uid": uid, "resourceVersion": "1", "labels": owner.labels,
			"creationTimestamp": time.Now().UTC().Format(time.RFC3339),
			"ownerReferences":   []object{{"kind": owner.kind, "name": owner.name, "uid": hash(owner.name)[:32], "controller": true}},
		},
		"spec":   object{"nodeName": nodeName, "containers": []object{{"name": owner.service, "image": image}}},
		"status": object{"phase": "Running", "containerStatuses": []object{{"name": owner.service, "image": image, "containerID": "containerd://" + containerID}}},
	}
	cgroup := fmt.Sprintf("/sys/fs/cgroup/kubepods.slice/kubepods-pod%s.slice/cri-containerd-%s.scope", uid, containerID)
	container := &program{service: owner.service, command: command, cgroup: cgroup, pod: pod, hasPIDNamespace: true}
	programs = append(programs, container)
	return container
}

func newDeployment(name, version string, command ...string) *program {
	template := hash(name + version)[:10]
	return newPod(workload{name, version, "shop", "ReplicaSet", name + "-" + template, object{"pod-template-hash": template}}, hash(template)[:5], command)
}

// Kubernetes names the job of a CronJob after the minute of its run.
func newCronJob(name string, run int, command ...string) *program {
	job := fmt.Sprintf("%s-%d", name, time.Now().Unix()/60+int64(run))
	return newPod(workload{name, "1.0", "batch", "Job", job, object{}}, hash(job)[:5], command)
}

func newProfiler(run int, command []string) *program {
	labels := object{"app.kubernetes.io/name": "flamelake-profiler", "app.kubernetes.io/instance": "flamelake"}
	// The label of the instance, which is the name of the release, names the service.
	profiler := newPod(workload{"flamelake", "0.165.0", "profiling", "DaemonSet", "flamelake-profiler", labels}, hash(fmt.Sprint(run))[:5], command)
	// The chart sets hostPID.
	profiler.hasPIDNamespace = false
	profiler.variables = []string{"NODE_NAME=" + nodeName}
	return profiler
}

func start(list ...*program) {
	for _, p := range list {
		check(os.MkdirAll(p.cgroup, 0o755))
		cgroup := must(os.Open(p.cgroup))
		p.process = exec.Command(p.command[0], p.command[1:]...)
		p.process.Env = append(os.Environ(), p.variables...)
		p.process.Stdout, p.process.Stderr = os.Stderr, os.Stderr
		p.process.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(cgroup.Fd())}
		if p.hasPIDNamespace {
			p.process.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID
		}
		check(p.process.Start())
		check(cgroup.Close())
		p.ended = make(chan struct{})
		go p.watch()
	}
}

// watch ends the story if the program fails by itself.
func (p *program) watch() {
	_ = p.process.Wait()
	status := p.process.ProcessState.Sys().(syscall.WaitStatus)
	if status.ExitStatus() != 0 && status.Signal() != syscall.SIGKILL {
		log.Fatalf("%s has failed: %s", p.service, p.process.ProcessState)
	}
	close(p.ended)
}

func stop(list ...*program) {
	for _, p := range list {
		check(os.WriteFile(p.cgroup+"/cgroup.kill", []byte("1"), 0))
		<-p.ended
	}
}

// The CPU time of each thread of the kernel. A thread that has ended keeps its last count.
var kernelThreadsNs = map[string]int64{}

// countCPU returns the CPU time of each service since the boot, in microseconds, as the kernel's scheduler has counted it.
func countCPU() map[string]int64 {
	used := map[string]int64{"node/kubelet": readNumber("/sys/fs/cgroup/system.slice/kubelet.service/cpu.stat", "usage_usec %d")}
	for _, p := range programs {
		used[p.service] += readNumber(p.cgroup+"/cpu.stat", "usage_usec %d")
	}
	for _, id := range strings.Fields(string(must(os.ReadFile("/sys/fs/cgroup/cgroup.procs")))) {
		kernelThreadsNs[id] = max(kernelThreadsNs[id], readNumber("/proc/"+id+"/schedstat", "%d"))
	}
	for _, nanoseconds := range kernelThreadsNs {
		used["node/kernel"] += nanoseconds / 1000
	}
	return used
}

// readNumber returns 0 for a program that has not started, and for a thread that has just ended.
func readNumber(path, format string) int64 {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	var number int64
	must(fmt.Sscanf(string(text), format, &number))
	return number
}
