// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the flags of `metallb simulate`. Their order matters, because the arguments after `--then` form a new step.
 */
import { LB_CLASS } from '../../flags/daemon-flags.ts'
import { choice, optionalToggle, optionalWordList, text, texts, toggle } from '../../flags/flag.ts'

export const SIMULATE_FLAGS = {
  // oxlint-disable-next-line unicorn/no-thenable
  then: toggle({
    help: 'apply the paths behind it over what is there, as kubectl apply would, and show what that changes',
    initial: false,
  }),
  delete: texts({ help: 'delete KIND/NAMESPACE/NAME in the same step as the --then before it; KIND/NAME for a Node' }),
  output: choice({
    help: 'how to print it: json or table, which a terminal gets',
    initial: process.stdout.isTTY ? 'table' : 'json',
    words: ['json', 'table'],
    letter: 'o',
  }),
  speakers: optionalWordList({
    help: 'nodes whose speaker is alive, by commas; without it: all Nodes, and without any Node: node-1',
  }),
  interfaces: texts({
    help: 'interfaces with a carrier that a node has, such as NODE=eth0,eth1; without it: every one',
  }),
  networks: texts({
    help: 'networks in which a node has an address, such as NODE=192.0.2.0/24; without it: every one',
  }),
  namespace: text({ help: 'where metallb.io objects count', initial: 'metallb-system', env: 'METALLB_NAMESPACE' }),
  'lb-class': LB_CLASS,
  'ignore-exclude-lb': optionalToggle({
    help: 'announce also from nodes labelled exclude-from-external-load-balancers',
  }),
  'prefer-ready-endpoints': toggle({
    help: 'put ready endpoints before terminating ones, as speakers with this flag do',
    initial: true,
  }),
}

export const SIMULATE_NOTES = `
A path is a YAML or JSON file, a directory (read as a whole), or - for stdin. Kinds that decide nothing are counted.
All health checks pass, and no node waits for its failback.

Exit status: 0 all is well; 1 an error, or a Service without an address; 2 unusable arguments or unreadable files.

Examples:
  metallb simulate pools.yaml services/
  metallb simulate cluster.yaml --then new-pool.yaml --delete Service/default/old -o table
  kubectl get svc,nodes,endpointslices,ipaddresspools,l2advertisements -A -o yaml | metallb simulate -
`
