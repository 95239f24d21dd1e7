// SPDX-License-Identifier: Apache-2.0
import { defineCommand } from '../../flags/define-subcommand.ts'
import { FLEET_FLAGS } from './flags.ts'

export const FLEET_CONTROLLER = defineCommand({
  name: 'fleet-controller',
  description: 'Decides which clusters announce a multi-cluster address. Replicas in each cluster elect a leader.',
  flags: FLEET_FLAGS,
  run: async ({ values, warnings }) => {
    const { main } = await import('./fleet-controller/main.ts')
    return await main(values, warnings)
  },
})
