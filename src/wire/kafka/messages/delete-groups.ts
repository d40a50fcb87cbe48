export const DELETE_GROUPS = {
  name: 'DeleteGroups',
  key: 42,
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    groupsNames: 'string[]',
  },
  response: {
    throttleTimeMs: 'int32',
    results: [
      '[]',
      {
        groupId: 'string',
        errorCode: 'int16',
      },
    ],
  },
} as const
