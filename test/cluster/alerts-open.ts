// SPDX-License-Identifier: Apache-2.0
/** Creates the AlertsFixture that is shared by all case files that alerts-cases.ts imports. */
import { after } from 'node:test'
import { hurried } from './alerts-rules.ts'
import { AlertsScene } from './alerts-scene.ts'

/** The alert that Prometheus evaluates live while the failures are injected. */
const LIVE = 'MetalLBBGPSessionDown'

export const scene = await AlertsScene.open({ groups: [{ name: 'live', rules: [hurried(LIVE, 2)] }] })
after(async () => await scene.close())
