// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the flags of `metallb simulate`. Their order matters, because the arguments after `--then` form a new step.
 */
import { LB_CLASS_FLAG } from '../../flags/daemon-flags.ts'
import {
  defineBooleanFlag,
  defineEnumFlag,
  defineOptionalBooleanFlag,
  defineOptionalStringListFlag,
  defineRepeatedStringFlag,
  defineStringFlag,
} from '../../flags/flag-types.ts'

export const SIMULATE_FLAGS = {
  // oxlint-disable-next-line unicorn/no-thenable
  then: defineBooleanFlag({
    help: 'apply the following paths on top of the previous ones, as kubectl apply would, and show the changes',
    defaultValue: false,
  }),
  delete: defineRepeatedStringFlag({
    help: 'delete KIND/NAMESPACE/NAME (KIND/NAME for a Node) in the step of the preceding --then',
  }),
  output: defineEnumFlag({
    help: 'output format, one of: json, table; defaults to table on a terminal',
    defaultValue: process.stdout.isTTY ? 'table' : 'json',
    choices: ['json', 'table'],
    shorthand: 'o',
  }),
  speakers: defineOptionalStringListFlag({
    help: 'comma-separated nodes with a running speaker; defaults to all Nodes, or node-1 if there are none',
  }),
  interfaces: defineRepeatedStringFlag({
    help: 'interfaces of a node that have a carrier, as NODE=eth0,eth1; by default, every interface is assumed to exist',
  }),
  networks: defineRepeatedStringFlag({
    help: 'networks in which a node has an address, as NODE=192.0.2.0/24; by default, a node is assumed to be in every network',
  }),
  namespace: defineStringFlag({
    help: 'namespace in which MetalLB is installed',
    defaultValue: 'metallb-system',
    env: 'METALLB_NAMESPACE',
  }),
  'lb-class': LB_CLASS_FLAG,
  'ignore-exclude-lb': defineOptionalBooleanFlag({
    help: 'also announce from nodes labeled exclude-from-external-load-balancers',
  }),
  'prefer-ready-endpoints': defineBooleanFlag({
    help: 'prefer ready endpoints to terminating ones, like the speaker flag of the same name',
    defaultValue: true,
  }),
}

export const SIMULATE_HELP_FOOTER = `\nPATH is a YAML or JSON file, a directory (read recursively), or - for stdin. Objects of unrelated kinds are only counted.
The simulation assumes that all health checks pass and that no node has a pending failback.

Exit status: 0 success; 1 an error or a Service without an address; 2 invalid arguments or unreadable files.

Examples:
  metallb simulate pools.yaml services/
  metallb simulate cluster.yaml --then new-pool.yaml --delete Service/default/old -o table
  kubectl get svc,nodes,endpointslices,ipaddresspools,l2advertisements -A -o yaml | metallb simulate -
`
