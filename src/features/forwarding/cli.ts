// SPDX-License-Identifier: Apache-2.0

import type { CliFeature } from '../../cli/feature.ts'
import { FORWARDING_FLAGS } from './flags.ts'
import { simulateShares } from './shares.ts'

export const FORWARDING_CLI: CliFeature = { daemonFlags: FORWARDING_FLAGS, simulateShares }
