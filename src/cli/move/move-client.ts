// SPDX-License-Identifier: Apache-2.0
/** Sends the API requests of `move`. Every write to an existing reservation has a resourceVersion precondition. */

import type { V1EndpointSlice, V1Service } from '@kubernetes/client-node'
import { hasKubeErrorCode, type KubeApi } from '../../kube/api.ts'
import {
  ADDRESS_RESERVATIONS,
  type AddressReservationObject,
  ENDPOINT_SLICES,
  SERVICES,
} from '../../kube/api-resources.ts'
import { createObject, deleteObject, getObject, listObjects, patchObject } from '../../kube/objects.ts'
import type { Json } from '../../lib/kube-json.ts'
import {
  buildRequestObject,
  buildRequestPatch,
  type Move,
  type MoveRequest,
  parseStoredReservation,
  readUndoRecord,
  type StoredReservation,
  UNDO_ANNOTATION,
} from './move-request.ts'
import type { MoveState } from './plan-move.ts'

/** The controller's status writes change the resourceVersion too, so a conflict is no reason to give up at once. */
const MAX_ATTEMPTS = 5

/** Reads and writes the objects of one move. Every method throws KubeError. */
export class MoveClient {
  readonly move: Move
  /** Namespace of the installation, which contains the reservations. */
  readonly namespace: string
  readonly #api: KubeApi

  constructor(api: KubeApi, namespace: string, move: Move) {
    this.#api = api
    this.namespace = namespace
    this.move = move
  }

  /**
   * Reads the reservations first, so that the Services are at least as recent as what a reservation says about them.
   */
  async readState(): Promise<MoveState> {
    const objects = await listObjects(this.#api, ADDRESS_RESERVATIONS, { namespace: this.namespace })
    const [source, target] = await Promise.all([this.readService(this.move.from), this.readService(this.move.to)])
    const reservations = objects.flatMap((object) => parseStoredReservation(object) ?? [])
    return { ...this.move, source, target, reservations }
  }

  /** Returns a Service (`namespace/name`), or null if it does not exist. */
  async readService(key: string): Promise<Json<V1Service> | null> {
    const [namespace = '', name = ''] = key.split('/')
    return await getObject(this.#api, SERVICES, { namespace, name })
  }

  async listTargetSlices(): Promise<Json<V1EndpointSlice>[]> {
    const [namespace = '', name = ''] = this.move.to.split('/')
    const labelSelector = `kubernetes.io/service-name=${name}`
    return await listObjects(this.#api, ENDPOINT_SLICES, { namespace, labelSelector })
  }

  async readReservation(name: string): Promise<StoredReservation | null> {
    return parseStoredReservation(await getObject(this.#api, ADDRESS_RESERVATIONS, { namespace: this.namespace, name }))
  }

  /** Creates or patches the reservation, and returns it as the API server has stored it. */
  async writeRequest(
    request: MoveRequest,
    { moveId, isDryRun }: Readonly<{ moveId: string; isDryRun: boolean }>,
  ): Promise<AddressReservationObject> {
    const { namespace } = this
    const query = { fieldValidation: 'Strict', ...(isDryRun && { dryRun: 'All' }) }

    if (request.existing) {
      const patch = buildRequestPatch(request, moveId)
      return await patchObject(this.#api, ADDRESS_RESERVATIONS, {
        namespace,
        name: request.existing.name,
        patch,
        query,
      })
    }

    const object = buildRequestObject(request, { namespace, moveId })
    return await createObject(this.#api, ADDRESS_RESERVATIONS, { namespace, query, object })
  }

  /** Restores the reservation to its state before the request, or deletes it if it was created for the request. */
  async undoRequest(reservation: StoredReservation, { isDryRun }: Readonly<{ isDryRun: boolean }>): Promise<void> {
    const name = { namespace: this.namespace, name: reservation.name }
    const resourceVersion = reservation.object.metadata?.resourceVersion ?? ''
    const { previous } = readUndoRecord(reservation)
    const query: Record<string, string> = isDryRun ? { dryRun: 'All' } : {}

    if (previous) {
      const patch = { ...previous, metadata: { resourceVersion, annotations: { [UNDO_ANNOTATION]: null } } }
      await patchObject(this.#api, ADDRESS_RESERVATIONS, { ...name, patch, query })
      return
    }

    const body = { preconditions: { resourceVersion }, ...(isDryRun && { dryRun: ['All'] }) }
    await deleteObject(this.#api, ADDRESS_RESERVATIONS, { ...name, query, body })
  }
}

/** Repeats a read, decide and write sequence while its write fails because the object has changed since the read. */
export async function retryOnConflict<T>(attempt: () => Promise<T>): Promise<T> {
  for (let count = 1; ; count++) {
    try {
      return await attempt()
    } catch (thrown) {
      if (count === MAX_ATTEMPTS || !hasKubeErrorCode(thrown, 'conflict')) throw thrown
    }
  }
}
