// The topics and the types of their records.

import * as z from 'zod'

export const TOPICS = {
  orders: 'shop.orders',
  expiries: 'shop.orders.expiries',
  cancellations: 'shop.cancellations',
  debits: 'shop.debits',
  credits: 'shop.credits',
  rejected: 'shop.orders.rejected',
  undelivered: 'shop.notifications.undelivered',
  resent: 'shop.notifications.resent',
} as const

const Name = z.string().min(1).max(200)

export const Order = z.object({
  id: Name,
  customer: Name,
  merchant: Name,
  cents: z.int().positive(),
})
export type Order = z.infer<typeof Order>

/** The orders topic has one record per order, which is paid unless it is cancelled. */
export const Outcome = Order.extend({ cancelled: z.literal(true).optional() })

/** A debit, a credit or a cancellation. Its key is the account. */
export const Entry = z.object({ order: z.string(), cents: z.int() })
export type Entry = z.infer<typeof Entry>
