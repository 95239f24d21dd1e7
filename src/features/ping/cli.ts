// SPDX-License-Identifier: Apache-2.0
import type { CliFeature } from '../../cli/feature.ts'
import { PING_FLAGS } from './flags.ts'

export const PING_CLI: CliFeature = { daemonFlags: PING_FLAGS }
