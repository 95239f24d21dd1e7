// SPDX-License-Identifier: Apache-2.0
/** Defines the `control-plane` commands, which set up and inspect the API server's virtual IP without a kubeconfig. */

import { type Command, InvalidArgumentError, Option } from 'commander'
import { type CommandHelp, DocumentedCommand, runCommand } from '../../cli/commands/define-command.ts'
import { createStructuredOutputOption } from '../../cli/commands/output-option.ts'
import { type CliFeature, HELP_GROUP } from '../../cli/feature.ts'
import { splitCommaList } from '../../flags/flag-types.ts'
import { VERSION } from '../../lib/version.ts'
import { CONTROL_PLANE_KEY_DIRECTORY, CONTROL_PLANE_PORTS } from '../../model/node/control-plane.ts'
import type { ManifestOptions } from './cli/manifest.ts'
import type { ControlPlaneStatusOptions } from './cli/status.ts'
import { CONTROL_PLANE_FLAGS, MAX_PROXY_PORT } from './flags.ts'

/** The image registry of a release. tools/build/bundle.ts defines this constant at build time. */
declare const RELEASE_REGISTRY: string | undefined
const DEFAULT_REGISTRY = (typeof RELEASE_REGISTRY === 'string' && RELEASE_REGISTRY) || 'localhost'
const MANIFEST_EXAMPLE = 'control-plane manifest --address 192.0.2.10 --peers 192.0.2.11,192.0.2.12,192.0.2.13'

const MANIFEST_HELP: CommandHelp = {
  summary: 'Print the static Pod that provides the VIP',
  description:
    'Print the static Pod that provides a virtual IP (VIP) for the API server. Put the same manifest into ' +
    '/etc/kubernetes/manifests on every control-plane node, before kubeadm init or kubeadm join. It contains no ' +
    'secret: each node also needs the file that "control-plane key" creates.\n\n' +
    'On a node, prefer --file to a redirection. The shell empties the file even if the command fails, and the ' +
    'kubelet then stops the running Pod.',
  exitStatus: '0 on success, 2 for invalid arguments or a file that cannot be written.',
  examples: [
    { comment: 'Print the manifest for three control-plane nodes', args: MANIFEST_EXAMPLE },
    {
      comment: 'Take over from keepalived and an HAProxy on port 8443',
      args: `${MANIFEST_EXAMPLE} --ports 8443:6443 --migrate --file /etc/kubernetes/manifests/metallb-control-plane.yaml`,
    },
  ],
  globalFlags: [],
}

export const CONTROL_PLANE_CLI: CliFeature = {
  commands: { helpGroup: HELP_GROUP.manifests, define: () => [defineControlPlaneCommand()] },
  daemonFlags: CONTROL_PLANE_FLAGS,
}

function defineControlPlaneCommand(): Command {
  return new DocumentedCommand('control-plane', {
    summary: 'Set up and inspect a VIP for the API server',
    isAlpha: true,
    description: 'Set up and inspect a virtual IP (VIP) for the Kubernetes API server. No kubeconfig is needed.',
    examples: [{ comment: 'Print the static Pod for three control-plane nodes', args: MANIFEST_EXAMPLE }],
    globalFlags: [],
  })
    .addCommand(defineKeyCommand())
    .addCommand(defineManifestCommand())
    .addCommand(defineStatusCommand())
}

function defineKeyCommand(): Command {
  return new DocumentedCommand('key', {
    summary: 'Create the key that the control-plane nodes share',
    description:
      'Create the memberlist key of the control-plane speakers, in a file that only its owner can read. Run it as ' +
      'root on the first node, and copy the file to the others. An existing key is never replaced: the command ' +
      'checks it and prints its fingerprint, which must be the same on all nodes.',
    exitStatus: '0 on success, 1 if an existing key is too short or other users have access to it, otherwise 2.',
    examples: [{ comment: 'Create the key on the first control-plane node', args: 'control-plane key' }],
    globalFlags: [],
  })
    .option('--key-dir <directory>', 'directory of the file secretkey', CONTROL_PLANE_KEY_DIRECTORY)
    .action(({ keyDir }: { keyDir: string }, command: Command) =>
      runCommand(command, async ({ io }) => (await import('./cli/key.ts')).runKey(io, keyDir)),
    )
}

function defineManifestCommand(): Command {
  const { memberlist, bfd, proxy, metrics, health } = CONTROL_PLANE_PORTS

  return new DocumentedCommand('manifest', MANIFEST_HELP)
    .option('--address <ip>', 'the VIP: an unused address in the network of the nodes (required)')
    .option('--peers <ips>', 'comma-separated addresses of the control-plane nodes (required)', appendList)
    .option(
      '--ports <ports>',
      "comma-separated TCP ports of the VIP, each PORT or PORT:TARGET_PORT, the API server's first (default: 6443)",
      appendList,
    )
    .option('--migrate', 'wait while keepalived or kube-vip has the VIP, and take it over when they release it')
    .option('--file <path>', 'replace this file in one step, instead of printing the manifest')
    .option('--registry <host>', 'registry of the image; a release has its own as the default', DEFAULT_REGISTRY)
    .option('--tag <tag>', 'tag of the image', `v${VERSION}`)
    .option('--image <image>', 'full name of the speaker image, instead of --registry and --tag')
    .addOption(createPortOption('--memberlist-port', 'TCP and UDP port of memberlist on each node', memberlist))
    .addOption(createPortOption('--bfd-port', 'UDP port for BFD between the nodes', bfd))
    .option('--proxy-port <port>', 'first TCP port of the proxy, which has one per VIP port', parseProxyPort, proxy)
    .addOption(createPortOption('--metrics-port', 'TCP port for /metrics and /status', metrics))
    .addOption(createPortOption('--health-port', "TCP port for the kubelet's probes, on 127.0.0.1", health))
    .addOption(
      new Option('--log-level <level>', 'log level').choices(['debug', 'info', 'warn', 'error']).default('info'),
    )
    .action((options: ManifestOptions, command: Command) =>
      runCommand(command, async ({ io }) => (await import('./cli/manifest.ts')).runManifest(io, options)),
    )
}

function defineStatusCommand(): Command {
  return new DocumentedCommand('status', {
    summary: 'Show the owner, the API servers and the problems of the VIP',
    description:
      'Show which node owns the VIP, the state of each API server, and what needs attention. The command asks the ' +
      'control-plane speaker on this host, and then those on the other nodes, so it works while the API is down.',
    exitStatus:
      '0 if the VIP is healthy, 1 if there is a problem or another node does not answer, 2 if the first node does not ' +
      'answer or its checks have not finished.',
    examples: [
      { comment: 'Ask the speaker on this control-plane node', args: 'control-plane status' },
      { comment: 'Ask from another machine', args: 'control-plane status --host 192.0.2.11 -o json' },
    ],
    globalFlags: [],
  })
    .option('--host <ip>', 'address of the control-plane node to ask first; not the VIP', '127.0.0.1')
    .addOption(createPortOption('--metrics-port', 'TCP port of /status on the nodes', CONTROL_PLANE_PORTS.metrics))
    .addOption(createStructuredOutputOption())
    .action((options: ControlPlaneStatusOptions, command: Command) =>
      runCommand(command, async ({ io }) => (await import('./cli/status.ts')).runControlPlaneStatus(io, options)),
    )
}

function createPortOption(flag: string, description: string, defaultPort: number): Option {
  return new Option(`${flag} <port>`, description).argParser((text) => parsePort(text, 65_535)).default(defaultPort)
}

function parseProxyPort(text: string): number {
  return parsePort(text, MAX_PROXY_PORT)
}

function parsePort(text: string, maxPort: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= maxPort) return Number(text)
  throw new InvalidArgumentError(`Expected a port from 1 to ${maxPort}.`)
}

function appendList(text: string, previous: readonly string[] = []): string[] {
  return [...previous, ...splitCommaList(text)]
}
