// Handlers for consumer group membership.

import { groupPublish, groupWatch } from '../../../wire/native/groups.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const GROUP_LOG_HANDLERS: readonly HandlerEntry[] = [
  handler(groupPublish, (api, context, request) => api.groups.publish(context, request)),
  handler(groupWatch, (api, context, request) => api.groups.watch(context, request)),
]
