// SPDX-License-Identifier: Apache-2.0
import type { CodeDescriptions } from '../../findings/code-description.ts'
import { GATEWAY_PATCH_PATTERN } from './gateway-patch.ts'

const ASYMMETRY = { mergeBy: 'cause', allowedCommand: GATEWAY_PATCH_PATTERN } as const

/** The codes of the findings about the return path of replies. */
export const RETURN_PATH_CODES = {
  asymmetricReturnPath: { severity: 'warning', ...ASYMMETRY },
  poolOnSecondaryInterface: { severity: 'note', ...ASYMMETRY },
  returnPathDisabled: { severity: 'warning' },
  returnPathOff: { severity: 'warning' },
  gatewayNotOnLink: { severity: 'warning' },
  gatewayUnreachable: { severity: 'warning' },
  gatewayAmbiguous: { severity: 'warning' },
  gatewayNotChecked: { severity: 'note' },
} as const satisfies CodeDescriptions

/** The codes of the findings about a pool whose replies leave by another interface than its requests arrive on. */
export const ASYMMETRY_CODES = ['asymmetricReturnPath', 'poolOnSecondaryInterface'] as const
