// SPDX-License-Identifier: Apache-2.0
/** Defines the commands that run in a speaker's container or on its host. The kubectl plugin does not list them. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { ProbeOptions } from '../probe-address/main.ts'
import type { VtyshOptions } from '../vtysh/main.ts'
import { appendValue, createOutputOption, DocumentedCommand, runCommand } from './define-command.ts'

const MAX_PROBE_SETTING = 3600

/** Defines `vtysh`, `who-has` and `probe-address`. */
export function defineNodeLocalCommands(): DocumentedCommand[] {
  return [defineVtyshCommand(), defineWhoHasCommand(), defineProbeAddressCommand()]
}

function defineVtyshCommand(): DocumentedCommand {
  return new DocumentedCommand('vtysh', {
    summary: "Run a subset of FRR's vtysh commands",
    description: "Run FRR's show commands for BGP and BFD against the local speaker. There is no interactive mode.",
    exitStatus: '0 on success, 1 if a command fails, as in FRR, 2 for invalid arguments.',
    examples: [{ comment: 'List the BGP sessions of this node', args: 'vtysh -c "show bgp summary"' }],
    globalFlags: [],
  })
    .option('-c, --command <command>', 'command to run; may be repeated', appendValue, [])
    .addOption(createRunDirOption())
    .action((options: VtyshOptions, command: Command) =>
      runCommand(command, async ({ io }) => (await import('../vtysh/main.ts')).main(io, options)),
    )
}

function defineWhoHasCommand(): DocumentedCommand {
  return new DocumentedCommand('who-has', {
    summary: "Probe this node's network for hosts that reply for an address",
    description: 'Have the local speaker send an ARP or NDP probe for an address, and print the replies as JSON.',
    exitStatus: '0 if the speaker responded, otherwise 2.',
    examples: [{ comment: 'Find the hosts that reply for an address', args: 'who-has 192.0.2.10' }],
    globalFlags: [],
  })
    .argument('<address>', 'IPv4 or IPv6 address')
    .addOption(createRunDirOption())
    .action((address: string, { runDir }: { runDir: string }, command: Command) =>
      runCommand(command, async ({ io }) => (await import('../who-has.ts')).main(io, address, runDir)),
    )
}

function defineProbeAddressCommand(): DocumentedCommand {
  return new DocumentedCommand('probe-address', {
    summary: 'Connect to an address repeatedly and report the longest outage',
    description:
      'Open TCP connections to an address as an external client would, bypassing kube-proxy, and report the longest ' +
      'outage. It needs Linux, the native addon and the NET_RAW capability.',
    exitStatus: '0 if at least one connection was accepted, otherwise 2.',
    examples: [{ comment: 'Probe a web server for 30 seconds', args: 'probe-address 192.0.2.10:80 --for 30' }],
    globalFlags: [],
  })
    .argument('<address:port>', 'IPv4 address and TCP port')
    .option('--for <seconds>', 'duration of the probe', parseProbeSetting, 10)
    .option('--every <milliseconds>', 'interval between connection attempts', parseProbeSetting, 10)
    .addOption(createOutputOption(['text', 'json']))
    .action((endpoint: string, options: ProbeOptions, command: Command) =>
      runCommand(command, async () => {
        await (await import('../probe-address/main.ts')).main(endpoint, options)
        return 0
      }),
    )
}

function createRunDirOption(): Option {
  return new Option('--run-dir <directory>', "directory that contains the daemon's admin socket")
    .default('/run/metallb')
    .env('METALLB_RUN_DIR')
}

function parseProbeSetting(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= MAX_PROBE_SETTING) return Number(text)
  throw new InvalidArgumentError(`Expected an integer from 1 to ${MAX_PROBE_SETTING}.`)
}
