// SPDX-License-Identifier: Apache-2.0
import type { ControllerFeature } from '../../controller/feature.ts'
import { CONTROL_SECRET_FLAGS } from './flags.ts'

/** Creates the keys for the control ports of PowerDNS and HAProxy. */
export const FLEET: ControllerFeature<typeof CONTROL_SECRET_FLAGS> = {
  flags: CONTROL_SECRET_FLAGS,
  async load({ 'control-secret-name': name }) {
    if (name === '') return {}

    const { generateMtlsKeys } = await import('./lib/mtls-keys.ts')
    return { secret: { name, description: 'the control port Secret', generate: generateMtlsKeys } }
  },
}
