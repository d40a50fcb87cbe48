export const DESCRIBE_ACLS = {
  name: 'DescribeAcls',
  key: 29,
  versions: [0, 3],
  flexibleFrom: 2,
  request: {
    resourceTypeFilter: 'int8',
    resourceNameFilter: 'string?',
    patternTypeFilter: 'int8 1+ default=3',
    principalFilter: 'string?',
    hostFilter: 'string?',
    operation: 'int8',
    permissionType: 'int8',
  },
  response: {
    throttleTimeMs: 'int32',
    errorCode: 'int16',
    errorMessage: 'string?',
    resources: [
      '[]',
      {
        resourceType: 'int8',
        resourceName: 'string',
        patternType: 'int8 1+ default=3',
        acls: [
          '[]',
          {
            principal: 'string',
            host: 'string',
            operation: 'int8',
            permissionType: 'int8',
          },
        ],
      },
    ],
  },
} as const
