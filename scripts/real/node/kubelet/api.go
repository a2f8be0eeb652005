// The part of the API of Kubernetes that the Collector uses: the pods of the node. An emulator is too slow for a real API server.
package main

import (
	"encoding/json"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
)

type object = map[string]any

// serveKubernetesAPI starts the API, and gives all later programs the address and the credentials that a pod has.
func serveKubernetesAPI() {
	routes := http.NewServeMux()
	routes.HandleFunc("GET /api/v1/pods", servePods)
	server := httptest.NewTLSServer(routes)
	host, port, err := net.SplitHostPort(server.Listener.Addr().String())
	check(err)
	check(os.Setenv("KUBERNETES_SERVICE_HOST", host))
	check(os.Setenv("KUBERNETES_SERVICE_PORT", port))

	const account = "/var/run/secrets/kubernetes.io/serviceaccount"
	check(os.MkdirAll(account, 0o755))
	check(os.WriteFile(account+"/ca.crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o644))
	check(os.WriteFile(account+"/token", []byte("unchecked"), 0o644))
}

// servePods answers a list or a watch. The pods of the whole story exist from the start, so a watch never reports a change.
func servePods(response http.ResponseWriter, request *http.Request) {
	var pods []object
	for _, p := range programs {
		if p.pod != nil {
			pods = append(pods, p.pod)
		}
	}
	response.Header().Set("content-type", "application/json")
	encoder, query := json.NewEncoder(response), request.URL.Query()
	if query.Get("watch") != "true" {
		check(encoder.Encode(object{"apiVersion": "v1", "kind": "PodList", "metadata": object{"resourceVersion": "1"}, "items": pods}))
		return
	}
	if query.Get("sendInitialEvents") == "true" {
		for _, pod := range pods {
			check(encoder.Encode(object{"type": "ADDED", "object": pod}))
		}
		end := object{"resourceVersion": "1", "annotations": object{"k8s.io/initial-events-end": "true"}}
		check(encoder.Encode(object{"type": "BOOKMARK", "object": object{"apiVersion": "v1", "kind": "Pod", "metadata": end}}))
	}
	response.(http.Flusher).Flush()
	<-request.Context().Done()
}
