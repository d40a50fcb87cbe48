// Only named users have quotas, so filters for client ids, addresses or defaults match nothing.

import { DESCRIBE_CLIENT_QUOTAS } from '../../../wire/kafka/messages/describe-client-quotas.ts'
import { accessFailure, allUsers } from '../access.ts'
import { type Handler, handler } from '../handler.ts'

const MATCH = { EXACT: 0, ANY: 2 } as const

export const describeClientQuotas: Handler = handler(
  DESCRIBE_CLIENT_QUOTAS,
  async ({ components, strict }, session) => {
    const users =
      session.broker.login.mode === 'off' ? [] : await allUsers(session).catch(accessFailure)
    if ('errorCode' in users) return users
    const [filter] = components
    const matches = (name: string): boolean => {
      if (filter === undefined) return !strict
      if (components.length > 1 || filter.entityType !== 'user') return false
      return (
        filter.matchType === MATCH.ANY ||
        (filter.matchType === MATCH.EXACT && filter.match === name)
      )
    }
    const entries = users.flatMap(({ name, quota }) => {
      const values = [
        { key: 'producer_byte_rate', value: quota.produceBytesPerSecond },
        { key: 'consumer_byte_rate', value: quota.consumeBytesPerSecond },
      ].filter(({ value }) => value > 0)
      const entity = [{ entityType: 'user', entityName: name }]
      return values.length > 0 && matches(name) ? [{ entity, values }] : []
    })
    return { entries }
  },
)
