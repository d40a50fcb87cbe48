// Sends a request again if the server has refused it for a reason that passes or can be corrected.
// A refused request has had no effect, so that is safe for writes too.

import { setTimeout as sleep } from 'node:timers/promises'
import type { S3Client } from '@aws-sdk/client-s3'
import type { S3Connection } from './s3-client.ts'
import { type Failure, failureOf, isDenied } from './s3-errors.ts'
import type { Call } from './timed-store.ts'

/** Before each repetition. Together they exceed the second that R2 and GCS want between writes of a key. */
const PAUSES_MS = [100, 400, 1000]

export class S3Sender {
  private readonly connection: S3Connection
  private client: S3Client
  /** The region that the server has named. */
  private region: string | undefined
  private reloading: Promise<void> | undefined

  constructor(connection: S3Connection) {
    this.connection = connection
    this.client = connection.newClient(undefined)
  }

  async send<T>({ signal }: Call, request: (client: S3Client) => Promise<T>): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      const { client } = this
      try {
        return await request(client)
      } catch (error) {
        const failure = failureOf(error)
        const pauseMs = PAUSES_MS[attempt]
        if (pauseMs === undefined || signal.aborted) throw error
        if (isPassing(failure)) await sleep(pauseMs * (1 + Math.random() / 2), null, { signal })
        // The SDK has taken the time from the answer.
        else if (failure.code !== 'RequestTimeTooSkewed') {
          if (client === this.client) await this.correct(failure)
          if (client === this.client) throw error
        }
      }
    }
  }

  /** Replaces the client if another region or other credentials may succeed. */
  private async correct(failure: Failure): Promise<void> {
    const { client, connection } = this
    const { region } = failure
    if (region !== undefined && region !== (this.region ?? (await client.config.region()))) {
      this.region = region
      this.client = connection.newClient(region)
    } else if (failure.status !== undefined && isDenied(failure) && !connection.hasFixedKeys) {
      this.reloading ??= this.reloadCredentials().finally(() => {
        this.reloading = undefined
      })
      await this.reloading
    }
  }

  /** The SDK renews credentials that state an expiry, but reads a credentials file only once. */
  private async reloadCredentials(): Promise<void> {
    const { client } = this
    const old = await client.config.credentials()
    if (old.expiration !== undefined) return
    const candidate = this.connection.newClient(this.region)
    // The file may be half written.
    const fresh = await candidate.config.credentials().catch(() => old)
    const fields = ['accessKeyId', 'secretAccessKey', 'sessionToken'] as const
    if (client === this.client && fields.some((field) => fresh[field] !== old[field]))
      this.client = candidate
  }
}

function isPassing({ status, code }: Failure): boolean {
  return status === 429 || code === 'ConditionalRequestConflict' || code === 'OperationAborted'
}
