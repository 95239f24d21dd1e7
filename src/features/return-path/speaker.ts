// SPDX-License-Identifier: Apache-2.0
import { defineBooleanFlag } from '../../flags/flag-types.ts'
import type { SpeakerFeature } from '../../speaker/feature.ts'

const FLAGS = {
  'return-path': defineBooleanFlag({
    help: 'send replies through the spec.gateways of their IPAddressPool; needs the nftables agent',
    defaultValue: false,
  }),
}

/** Sends replies through the gateways of their pools. While it is off, it only reports the pools that need one. */
export const RETURN_PATH: SpeakerFeature<typeof FLAGS> = {
  flags: FLAGS,
  getRequirements: (flags) => (flags['return-path'] ? { table: 'returnPath' } : {}),
  async setUp(context, flags) {
    const { checkReturnPaths } = await import('../../speaker/return-path/node-check.ts')
    context.extensions.nodeChecks.push(() => checkReturnPaths(context))
    if (flags['return-path']) (await import('../../speaker/return-path/setup.ts')).setUpReturnPath(context)
  },
}
