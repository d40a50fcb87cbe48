// POST /unpaid-orders starts an order's time to pay, and POST /orders stores a paid order once.
// GET /healthz is the liveness probe.

import { createServer, type IncomingMessage, type Server } from 'node:http'
import { json } from 'node:stream/consumers'
import { type EastGuard, EastGuardError, jsonSerde } from 'eastguard'
import { createExpiries } from './expiry.ts'
import { Order, TOPICS } from './records.ts'
import type { Worker } from './worker.ts'

const BODY_BYTES_MAX = 16_384

type Answer = readonly [status: number, body: object]

export function createApi(client: EastGuard, workers: readonly Worker[]): Server {
  const producer = client.producer({ valueSerializer: jsonSerde(Order), deliveryTimeoutMs: 5000 })
  const expiries = createExpiries(client)

  async function placeOrder(request: IncomingMessage, isPaid: boolean): Promise<Answer> {
    if (!(Number(request.headers['content-length']) <= BODY_BYTES_MAX))
      return [413, { error: `a Content-Length of at most ${BODY_BYTES_MAX} is needed` }]
    const { data: order, error } = Order.safeParse(await json(request).catch(() => undefined))
    if (order === undefined)
      return [400, { error: 'the body is not a valid order', issues: error.issues }]
    if (!isPaid) {
      await expiries.schedule(order)
      return [202, { id: order.id }]
    }
    const { duplicate = false } = await producer.send({
      topic: TOPICS.orders,
      key: order.customer,
      value: order,
      deduplicationId: order.id,
    })
    await expiries.withdraw(order)
    return [202, { id: order.id, duplicate }]
  }

  async function route(request: IncomingMessage): Promise<Answer> {
    if (request.method === 'POST' && request.url === '/orders')
      return await placeOrder(request, true)
    if (request.method === 'POST' && request.url === '/unpaid-orders')
      return await placeOrder(request, false)
    if (request.url !== '/healthz') return [404, { error: 'there is no such route' }]
    const alive = (await Promise.all(workers.map((worker) => worker.isAlive()))).every(Boolean)
    return [alive ? 200 : 503, { alive }]
  }

  return createServer((request, response) => {
    void route(request)
      .catch((error: unknown): Answer => {
        if (error instanceof EastGuardError && error.code === 'DEDUPLICATION_CONFLICT')
          return [
            422,
            { error: 'the order is cancelled, or the customer has another with this id' },
          ]
        console.error(error)
        const maybeStored = error instanceof EastGuardError && error.detail['maybeStored'] === true
        return [503, { error: 'the request has failed', maybeStored }]
      })
      .then(([status, body]) => {
        response.writeHead(status, { 'content-type': 'application/json' })
        response.end(JSON.stringify(body))
      })
  })
}
