// Handlers for users, tokens and grants.

import { USERS_PER_PAGE } from '../../../model/access/types.ts'
import { alterAccess, checkAccess, describeAccounts, whoami } from '../../../wire/native/access.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const ACCESS_HANDLERS: readonly HandlerEntry[] = [
  handler(alterAccess, (api, context, change) => api.access.alter(context, change)),
  handler(describeAccounts, async (api, context, { after }) => {
    const users = (await api.access.listUsers(context)).filter(({ name }) => name > after)
    return { users: users.slice(0, USERS_PER_PAGE), more: users.length > USERS_PER_PAGE }
  }),
  handler(whoami, (api, context) => api.access.whoami(context)),
  handler(checkAccess, (api, context, { action, user }) => api.access.check(context, action, user)),
]
