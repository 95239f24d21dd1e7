// SPDX-License-Identifier: Apache-2.0
/** Creates the RoutersFixture that is shared by all case files that routers-cases.ts imports. */
import { after } from 'node:test'
import { RoutersScene } from './routers-scene.ts'

export const scene = await RoutersScene.open()
after(async () => await scene.close())
