export const DELETE_TOPICS = {
  name: 'DeleteTopics',
  key: 20,
  versions: [0, 6],
  flexibleFrom: 4,
  request: {
    topics: [
      '[] 6+',
      {
        name: 'string?',
        topicId: 'uuid',
      },
    ],
    topicNames: 'string[] 0-5',
    timeoutMs: 'int32',
  },
  response: {
    throttleTimeMs: 'int32 1+',
    responses: [
      '[]',
      {
        name: 'string? nullFrom=6',
        topicId: 'uuid 6+',
        errorCode: 'int16',
        errorMessage: 'string? 5+',
      },
    ],
  },
} as const
