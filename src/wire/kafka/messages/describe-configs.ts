export const DESCRIBE_CONFIGS = {
  name: 'DescribeConfigs',
  key: 32,
  versions: [0, 4],
  flexibleFrom: 4,
  request: {
    resources: [
      '[]',
      {
        resourceType: 'int8',
        resourceName: 'string',
        configurationKeys: 'string[]?',
      },
    ],
    includeSynonyms: 'bool 1+',
    includeDocumentation: 'bool 3+',
  },
  response: {
    throttleTimeMs: 'int32',
    results: [
      '[]',
      {
        errorCode: 'int16',
        errorMessage: 'string?',
        resourceType: 'int8',
        resourceName: 'string',
        configs: [
          '[]',
          {
            name: 'string',
            value: 'string?',
            readOnly: 'bool',
            isDefault: 'bool 0-0',
            configSource: 'int8 1+ default=-1',
            isSensitive: 'bool',
            synonyms: [
              '[] 1+',
              {
                name: 'string',
                value: 'string?',
                source: 'int8',
              },
            ],
            configType: 'int8 3+',
            documentation: 'string? 3+',
          },
        ],
      },
    ],
  },
} as const
