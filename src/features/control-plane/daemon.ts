// SPDX-License-Identifier: Apache-2.0
import { defineCommand } from '../../flags/define-subcommand.ts'
import { CONTROL_PLANE_FLAGS } from './flags.ts'

export const CONTROL_PLANE_SPEAKER = defineCommand({
  name: 'control-plane-speaker',
  description: 'Provides a virtual IP for the Kubernetes API server. Run one per control-plane node. (alpha)',
  flags: CONTROL_PLANE_FLAGS,
  run: async ({ values, warnings }) => {
    const { main } = await import('./speaker/main.ts')
    return await main(values, warnings)
  },
})
