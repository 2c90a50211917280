"""A cluster of kubeadm on one machine, with real kubelets, containerd and pods.

| module | purpose |
|---|---|
| `machines` | creates and removes the isolated machines, through the script `node` |
| `images` | builds images from local programs, so that nothing is pulled |
| `kubeadm` | `start_cluster` gives an acceptance test three control planes with stacked etcd |
| `single` | `start_single_node` gives an acceptance test one control plane, with Remex as its external etcd |
| `move` | runs the commands of docs/how-to/move-kubeadm-from-etcd.md on them |
| `shop` | an application whose pods show whether the cluster works |

Never start a kubelet or containerd except through `node`. Without its isolation, they change the settings,
the mounts and the packet filter of the whole machine.

The folder `stand-in` replaces systemd, Docker and the registry. Storage drivers and network policies are
missing, and the base images of the Dockerfile are substitutes.
"""
