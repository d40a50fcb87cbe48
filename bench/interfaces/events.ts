// The input of `bench interfaces`: order events of varying length, as JSON and as CSV.

import { prng } from '../../src/base/prng.ts'

export interface OrderEvent {
  readonly key: string
  /** The event as JSON. Its field `customer` is the key. */
  readonly value: string
}

const CITIES = ['Lisbon', 'São Paulo', 'Zürich', 'New York', 'Pune', 'Washington, D.C.']
const STATES = ['created', 'paid', 'shipped', 'refunded']
const CUSTOMERS = 50_000

function* orders(count: number) {
  const random = prng(count)
  for (let n = 0; n < count; n++) {
    yield {
      id: `order-${n}`,
      customer: `customer-${random.below(CUSTOMERS)}`,
      amount: random.below(100_000) / 100,
      state: STATES[random.below(STATES.length)] as string,
      city: CITIES[random.below(CITIES.length)] as string,
      at: new Date(1_800_000_000_000 + 37 * n).toISOString(),
      note: 'please ring twice '.repeat(random.below(3)),
    }
  }
}

export function eventsOf(count: number): OrderEvent[] {
  return Array.from(orders(count), (order) => ({
    key: order.customer,
    value: JSON.stringify(order),
  }))
}

export function linesOf(count: number): string {
  return Array.from(orders(count), (order) => `${JSON.stringify(order)}\n`).join('')
}

export function csvOf(count: number): string {
  const cell = (value: string | number): string =>
    String(value).includes(',') ? `"${value}"` : String(value)
  const rows = Array.from(orders(count), (order) => `${Object.values(order).map(cell).join()}\n`)
  return `id,customer,amount,state,city,at,note\n${rows.join('')}`
}
