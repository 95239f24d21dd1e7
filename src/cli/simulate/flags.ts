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
    help: 'apply the paths behind it over what is there, as kubectl apply would, and show what that changes',
    defaultValue: false,
  }),
  delete: defineRepeatedStringFlag({
    help: 'delete KIND/NAMESPACE/NAME in the same step as the --then before it; KIND/NAME for a Node',
  }),
  output: defineEnumFlag({
    help: 'how to print it: json or table, which a terminal gets',
    defaultValue: process.stdout.isTTY ? 'table' : 'json',
    choices: ['json', 'table'],
    shorthand: 'o',
  }),
  speakers: defineOptionalStringListFlag({
    help: 'nodes whose speaker is alive, by commas; without it: all Nodes, and without any Node: node-1',
  }),
  interfaces: defineRepeatedStringFlag({
    help: 'interfaces with a carrier that a node has, such as NODE=eth0,eth1; without it: every one',
  }),
  networks: defineRepeatedStringFlag({
    help: 'networks in which a node has an address, such as NODE=192.0.2.0/24; without it: every one',
  }),
  namespace: defineStringFlag({
    help: 'where metallb.io objects count',
    defaultValue: 'metallb-system',
    env: 'METALLB_NAMESPACE',
  }),
  'lb-class': LB_CLASS_FLAG,
  'ignore-exclude-lb': defineOptionalBooleanFlag({
    help: 'announce also from nodes labelled exclude-from-external-load-balancers',
  }),
  'prefer-ready-endpoints': defineBooleanFlag({
    help: 'put ready endpoints before terminating ones, as speakers with this flag do',
    defaultValue: true,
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
