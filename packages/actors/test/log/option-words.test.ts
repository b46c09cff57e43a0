import { describe, expect, it } from 'vitest'
import { checkReadOptions } from '#actors/log/read/read-options.js'
import { checkTopicOptions, checkTrimOptions } from '#actors/log/topic-options.js'

describe('the error for an invalid option', () => {
  it.each([
    [{ partitions: 0 }, 'partitions', 'partitions must be an integer from 1 to 4096; got 0'],
    [{ partitions: 4097 }, 'partitions', 'partitions must be an integer from 1 to 4096; got 4097'],
    [{ partitions: 1.5 }, 'partitions', 'partitions must be an integer from 1 to 4096; got 1.5'],
    [{ partitions: '2' }, 'partitions', 'partitions must be an integer from 1 to 4096; got "2"'],
    [{ codec: 'xml' }, 'codec', 'codec must be "bytes", "utf8", "json" or "msgpack"; got "xml"'],
    [{ durability: 'soon' }, 'durability', 'durability must be "none", "os", "disk", "store" or an object; got "soon"'],
    [
      { durability: { everyMs: 0 } },
      'durability.everyMs',
      'durability.everyMs must be an integer from 1 to 3600000; got 0',
    ],
    [{ retention: { ms: -1 } }, 'retention.ms', 'retention.ms must be an integer of at least 0; got -1'],
    [{ retention: { days: 1 } }, 'retention', 'there is no option retention.days; the options are ms, bytes, records'],
    [{ partition: 1 }, 'partition', 'there is no option partition; the options are signal, partitions, '],
    [{ 'wtk1.secret': 1 }, 'of that name', 'there is no option of that name; '],
  ])('states what is allowed and what was given: %j', (options, field, words) => {
    expect(() => checkTopicOptions(options as object)).toThrow(
      expect.objectContaining({ field, message: expect.stringContaining(`INVALID_ARGUMENT: ${words}`) }),
    )
  })

  it('is thrown if the options object is missing', () => {
    expect(() => checkReadOptions(null as never)).toThrow('INVALID_ARGUMENT: options must be an object; got null')
    expect(() => checkTrimOptions(undefined)).toThrow(
      'before must be "end", an integer of at least 0 or a date; got undefined',
    )
  })

  it('does not quote a string that was given in place of the options', () => {
    expect(() => checkTopicOptions('s3://key:secret@bucket' as never)).toThrow(
      /options must be an object; got a string$/,
    )
  })

  it('is thrown for a flag that is not a boolean', () => {
    expect(() => checkReadOptions({ follow: 1 as never })).toThrow('follow must be true or false; got 1')
  })
})

it('an undefined option is the same as an omitted one', () => {
  expect(checkReadOptions({})).toEqual(checkReadOptions({ from: undefined }))
  expect(checkTopicOptions({})).toEqual(checkTopicOptions({ codec: undefined }))
})
