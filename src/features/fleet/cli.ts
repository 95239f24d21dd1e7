// SPDX-License-Identifier: Apache-2.0
/** Defines the `fleet` commands, and adds GlobalServices to `check` and `simulate`. */
import type { Command } from 'commander'
import { DocumentedCommand } from '../../cli/commands/define-command.ts'
import { type CliFeature, HELP_GROUP } from '../../cli/feature.ts'
import { checkGlobalServices } from './cli/check-global-services.ts'
import { evaluateGlobalServices } from './cli/global-service-manifests.ts'
import { defineFleetMembershipCommands } from './cli/membership-commands.ts'
import { defineFleetTrafficCommands } from './cli/traffic-commands.ts'
import { CONTROL_SECRET_FLAGS, FLEET_FLAGS } from './flags.ts'

export const FLEET_CLI: CliFeature = {
  commands: { helpGroup: HELP_GROUP.change, define: () => [defineFleetCommand()] },
  evaluateManifests: evaluateGlobalServices,
  lintRule: checkGlobalServices,
  daemonFlags: { ...FLEET_FLAGS, ...CONTROL_SECRET_FLAGS },
}

function defineFleetCommand(): Command {
  const fleet = new DocumentedCommand('fleet', {
    summary: 'Manage the failover between several clusters',
    description: 'Manage several clusters that serve the same GlobalServices.',
    examples: [{ comment: 'Show which clusters serve each GlobalService', args: 'fleet status' }],
  })

  for (const command of [...defineFleetMembershipCommands(), ...defineFleetTrafficCommands()]) fleet.addCommand(command)
  return fleet
}
