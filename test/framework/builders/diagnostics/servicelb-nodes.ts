// SPDX-License-Identifier: Apache-2.0
/** Nodes as k3s and RKE2 annotate them. The CLI and the chart's notes must find ServiceLB on the same ones. */

/** Builds a Node whose program was started with `args`. k3s has already split each `--flag=value` in two. */
export function buildServerNode(
  name: string,
  { distribution = 'k3s', args = ['server'], env = {}, role = 'control-plane' } = {},
) {
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: {
      name,
      labels: { [`node-role.kubernetes.io/${role}`]: 'true' },
      annotations: {
        [`${distribution}.io/node-args`]: JSON.stringify(args),
        [`${distribution}.io/node-env`]: JSON.stringify(env),
      },
    },
  }
}

const k3s = (...args: readonly string[]) => ({ args: ['server', ...args] })
const rke2 = (...args: readonly string[]) => ({ ...k3s(...args), distribution: 'rke2' })
const withVariable = (value: string) => ({ env: { RKE2_ENABLE_SERVICELB: value } })

const SERVERS = [
  { name: 'k3s-by-default', server: k3s(), isEnabled: true },
  { name: 'k3s-without-traefik', server: k3s('--disable', 'traefik'), isEnabled: true },
  { name: 'k3s-without-cloud-controller', server: k3s('--disable-cloud-controller'), isEnabled: true },
  { name: 'k3s-with-the-word-elsewhere', server: k3s('--servicelb-namespace', 'servicelb'), isEnabled: true },
  { name: 'k3s-with-a-typo', server: k3s('--disable', 'servicelbs,service-lb'), isEnabled: true },
  { name: 'k3s-with-only-etcd', server: { ...k3s('--disable-apiserver'), role: 'etcd' }, isEnabled: true },
  { name: 'k3s-disabled', server: k3s('--disable', 'servicelb'), isEnabled: false },
  { name: 'k3s-disabled-with-one-dash', server: k3s('-disable', 'servicelb'), isEnabled: false },
  { name: 'k3s-disabled-in-a-list', server: k3s('--disable', 'traefik, servicelb,coredns'), isEnabled: false },
  { name: 'k3s-disabled-first', server: k3s('--disable', 'servicelb', '--disable', 'traefik'), isEnabled: false },
  { name: 'k3s-agent', server: { args: ['agent', '--server', 'https://192.0.2.1:6443'] }, isEnabled: false },
  { name: 'k3s-without-a-server-role', server: { ...k3s(), role: 'worker' }, isEnabled: false },
  { name: 'rke2-by-default', server: rke2(), isEnabled: false },
  { name: 'rke2-with-the-flag-last', server: rke2('--enable-servicelb'), isEnabled: true },
  { name: 'rke2-with-the-flag-first', server: rke2('--enable-servicelb', '--debug'), isEnabled: true },
  { name: 'rke2-with-true', server: rke2('--enable-servicelb', 'true'), isEnabled: true },
  { name: 'rke2-with-false', server: rke2('--enable-servicelb', 'false'), isEnabled: false },
  { name: 'rke2-with-false-last', server: rke2('--enable-servicelb', '--enable-servicelb', '0'), isEnabled: false },
  { name: 'rke2-with-true-last', server: rke2('--enable-servicelb', 'false', '--enable-servicelb'), isEnabled: true },
  { name: 'rke2-also-disabled', server: rke2('--enable-servicelb', '--disable', 'servicelb'), isEnabled: false },
  { name: 'rke2-with-the-variable', server: { ...rke2(), ...withVariable('True') }, isEnabled: true },
  { name: 'rke2-with-a-false-variable', server: { ...rke2(), ...withVariable('false') }, isEnabled: false },
  {
    name: 'rke2-overriding-the-variable',
    server: { ...rke2('--enable-servicelb', 'false'), ...withVariable('1') },
    isEnabled: false,
  },
]

const MALFORMED = [
  { name: 'truncated-arguments', text: '["server","--dis' },
  { name: 'arguments-that-are-no-list', text: '{"server":true}' },
  { name: 'empty-arguments', text: '' },
]

export const SERVICELB_NODE_CASES = [
  ...SERVERS.map(({ name, server, isEnabled }) => ({ name, node: buildServerNode(name, server), isEnabled })),
  ...MALFORMED.map(({ name, text }) => {
    const node = buildServerNode(name)
    node.metadata.annotations['k3s.io/node-args'] = text
    return { name, node, isEnabled: false }
  }),
]
