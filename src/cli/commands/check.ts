// SPDX-License-Identifier: Apache-2.0
/** Defines `check`, which validates manifests on their own or against a cluster. */
import { Option } from 'commander'
import { splitCommaList } from '../../flags/flag-types.ts'
import type { CheckCommandOptions } from '../check/main.ts'
import { OUTPUT_FORMATS } from '../check/report.ts'
import {
  appendValue,
  createCompatibilityOption,
  createOutputOption,
  DocumentedCommand,
  getOfflineNamespace,
  runCommand,
} from './define-command.ts'

/** Defines `check`. The kubectl plugin compares with the cluster by default, and `metallb` works offline by default. */
export function defineCheckCommand({ isPlugin }: Readonly<{ isPlugin: boolean }>): DocumentedCommand {
  return new DocumentedCommand('check', {
    summary: 'Validate manifests before you apply them',
    description: `Validate manifests from files, directories or stdin (-), and report all problems with their positions. All paths together are the manifests of one cluster.

"kubectl metallb check" validates the manifests as a change to the objects in the cluster, unless you pass --no-cluster. "metallb check" needs no cluster, unless you pass --cluster. The comparison changes nothing and reads no Secrets. It lists on stderr what it could not check.

Without a cluster, --metallb-namespace or --namespace is the namespace in which the metallb.io objects take effect. The default is the namespace into which the files install the chart, or else metallb-system.`,
    exitStatus:
      '0 if there are no errors, 1 if there are errors (or warnings, with --strict), 2 if the files or the cluster could not be read.',
    examples: [
      { comment: 'Check a change against the objects in the cluster', args: 'check --cluster pools.yaml' },
      { comment: 'Check a directory in CI, and fail on warnings', args: 'check --no-cluster --strict manifests/' },
    ],
    completes: ['file'],
  })
    .argument('[path...]', 'manifest file, directory, or - for stdin')
    .option('-f, --filename <path>', 'same as a path argument; may be repeated', appendValue)
    .option('--cluster', 'compare with the objects in the cluster (the default of kubectl metallb)')
    .option('--no-cluster', 'do not connect to a cluster (the default of metallb)')
    .option('--strict', 'also exit with status 1 if there are warnings', false)
    .addOption(createOutputOption(OUTPUT_FORMATS))
    .addOption(createListOption('--lb-class <classes>', 'loadBalancerClasses to handle, as for the controller'))
    .addOption(createCompatibilityOption())
    .addOption(createListOption('--pod-network <cidrs>', 'Pod CIDRs that no pool may overlap'))
    .addOption(createListOption('--service-network <cidrs>', 'Service (cluster IP) CIDRs that no pool may overlap'))
    .option('--stdin-name <name>', 'file name to show in messages about stdin')
    .action((paths: string[], _options, command: DocumentedCommand) =>
      runCommand(command, async (context) => {
        const options = command.optsWithGlobals<CheckCommandOptions & { filename?: string[] }>()
        const { runCheckCommand } = await import('../check/main.ts')

        const { filename = [], cluster = isPlugin } = options
        const namespace = getOfflineNamespace(command) ?? ''
        return await runCheckCommand(context, [...filename, ...paths], { ...options, cluster, namespace })
      }),
    )
}

function createListOption(flags: string, description: string): Option {
  return new Option(flags, `comma-separated ${description}`).argParser(splitCommaList).default([], 'none')
}
