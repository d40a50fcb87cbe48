import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { LIST_GROUPS } from '../../../wire/kafka/messages/list-groups.ts'
import { groupFailure } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'

export const listGroups: Handler = handler(LIST_GROUPS, async (request, { broker, context }) => {
  const [hasType, hasState] = [matcher(request.typesFilter), matcher(request.statesFilter)]
  try {
    const groups = (await broker.kafkaGroups.listLocal(context)).filter(
      ({ type, phase }) => hasType(type) && hasState(phase),
    )
    return {
      groups: groups.map(({ group, type, phase, protocolType }) => ({
        groupId: group,
        groupState: phase,
        protocolType,
        groupType: type,
      })),
    }
  } catch (error) {
    // This request goes to every broker, so clients do not retry it on NOT_COORDINATOR.
    const { errorCode } = groupFailure(error)
    return {
      errorCode:
        errorCode === KAFKA_ERROR.NOT_COORDINATOR
          ? KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS
          : errorCode,
    }
  }
})

function matcher(filter: readonly string[]): (value: string) => boolean {
  const requested = new Set(filter.map((value) => value.toLowerCase()))
  return (value) => requested.size === 0 || requested.has(value.toLowerCase())
}
