// SPDX-License-Identifier: Apache-2.0
/** Runs the parts of the controller on which a speaker's BGP configuration depends. */

import { BgpPasswordCopier } from '../../../src/controller/secrets/bgp-password-copier.ts'
import { ConfigStore } from '../../../src/daemon/config-store.ts'
import { serializeLastGoodConfig } from '../../../src/daemon/last-good-config-codec.ts'
import { SECRETS } from '../../../src/kube/api-resources.ts'
import type { Clock } from '../../../src/lib/clock.ts'
import type { ObjectWatchEvent } from '../../../src/lib/kube-object.ts'
import { createLog } from '../../../src/lib/log.ts'
import { runToCompletion } from '../../../src/lib/steps.ts'
import { getNestedField, getNestedString } from '../../../src/lib/unstructured.ts'
import { BGP_PASSWORDS_SECRET_NAME } from '../../../src/model/peer/bgp-passwords-secret.ts'
import { buildCoreObject, NAMESPACE } from '../../framework/builders/model/kube-objects.ts'
import type { MemoryApiServer } from '../../framework/fake/memory-api-server.ts'
import { MemoryKubeApi } from '../../framework/fake/memory-kube-api.ts'

/** Copies the BGP passwords for the speaker and saves the last valid configuration, both with the controller's code. */
export class SimController {
  /** The content of the ConfigMap `metallb-last-valid`. It is not compressed, because zlib runs in real time. */
  lastGoodConfig: string | null = null
  readonly #api: MemoryApiServer
  readonly #clock: Clock
  /** Receives the writes of the password copier, which `MemoryApiServer` cannot serve. */
  readonly #secretApi = new MemoryKubeApi()
  #copier: BgpPasswordCopier | null = null

  constructor(api: MemoryApiServer, clock: Clock) {
    this.#api = api
    this.#clock = clock
    this.#secretApi.onWrite(() => this.#publishPasswords())
  }

  /** Starts a new controller process, which knows only what the API server stores. It replaces a running one. */
  async start(): Promise<void> {
    await this.#copier?.stop()

    const store = new ConfigStore(NAMESPACE)
    let hasSynced = false
    const onEvents = (events: readonly ObjectWatchEvent[]): void => {
      for (const event of events) store.apply(event)

      // Like the controller, handle the events of one edit together.
      if (hasSynced) queueMicrotask(() => this.#saveLastGoodConfig(store))
    }

    this.#copier = new BgpPasswordCopier(this.#api.createClient(), {
      api: this.#secretApi,
      namespace: NAMESPACE,
      mayWrite: () => true,
      clock: this.#clock,
      log: createLog('none'),
    })
    await this.#copier.start({ onEvents, onProblems: () => {} })

    store.reload()
    if (store.getBlockingError() !== null && this.lastGoodConfig) store.restoreLastGood(this.lastGoodConfig)
    hasSynced = true
    this.#saveLastGoodConfig(store)
  }

  #saveLastGoodConfig(store: ConfigStore): void {
    if (store.needsReload) store.reload()
    this.lastGoodConfig = runToCompletion(serializeLastGoodConfig(store.lastGood))
    this.#copier?.setLastGoodConfig(store.lastGood)
  }

  #publishPasswords(): void {
    const name = BGP_PASSWORDS_SECRET_NAME
    const written = this.#secretApi.get(SECRETS, { namespace: NAMESPACE, name })
    const resourceVersion = getNestedString(written, 'metadata', 'resourceVersion')

    this.#api.put(buildCoreObject('Secret', name, { data: getNestedField(written, 'data') }, { resourceVersion }))
  }
}
