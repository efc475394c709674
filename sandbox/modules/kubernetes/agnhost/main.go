// agnhost with the commands that the sandbox and its tests use. Some of the others need Kubernetes' client, which takes minutes to build.
package main

import (
	"os"

	"github.com/spf13/cobra"
	"k8s.io/kubernetes/test/images/agnhost/connect"
	grpchealth "k8s.io/kubernetes/test/images/agnhost/grpc-health-checking"
	"k8s.io/kubernetes/test/images/agnhost/netexec"
	"k8s.io/kubernetes/test/images/agnhost/pause"
	servehostname "k8s.io/kubernetes/test/images/agnhost/serve-hostname"
)

func main() {
	root := &cobra.Command{Use: "agnhost"}
	root.AddCommand(connect.CmdConnect, grpchealth.CmdGrpcHealthChecking, netexec.CmdNetexec, pause.CmdPause, servehostname.CmdServeHostname)
	if root.Execute() != nil {
		os.Exit(1)
	}
}
