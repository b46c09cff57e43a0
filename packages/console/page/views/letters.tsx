// A topic's pending dead letters, by error and one by one.

import type { JSX } from 'preact'
import { Action, type Plan } from '../actions.js'
import { call, type InputOf, useCall } from '../calls.js'
import { count, counted } from '../format.js'
import { EditLink } from '../forms.js'
import { failedByLink, upTo, useLive } from '../live.js'
import { Await, Card, Heading, Key, Note, Preview, Table, Text, Time } from '../parts.js'
import { href, type Params } from '../route.js'
import { RecordLink } from './records.js'
import { Tabs } from './topic.js'

type Choice = Omit<InputOf<'redrive'>, 'limit'>

/** Keeps the first view fast however many letters there are. An action's preview counts all of them. */
const EXAMINED_MAX = 20_000
const ERRORS_SHOWN = 100

async function planFor(how: 'redrive' | 'discard', choice: Choice): Promise<Plan> {
  const {
    count: matching,
    superseded = 0,
    errors,
    ends,
    letters: [first],
  } = await call('deadLetters', { ...choice, limit: 1, countsSuperseded: how === 'redrive' })
  if (matching === 0) return { effect: 'No such dead letter is pending any more.' }
  const chosen = matching - superseded
  const left = `${counted(superseded, 'dead letter')} cannot be redriven, because a compacted topic has a newer record with the same key.`
  if (chosen === 0) return { effect: left }
  const letters = <strong>{counted(chosen, 'dead letter')}</strong>
  const rows = errors
    .slice(0, 8)
    .map(({ pattern, topic, group, count: each }) => [
      <Text key="error" text={pattern} />,
      <Text key="group" text={`${group} of ${topic}`} />,
      count(each),
    ])
  return {
    effect: (
      <>
        {how === 'redrive' ? (
          <p>
            {letters} will be delivered again, each only to the group that failed it, unless its topic is compacted.
          </p>
        ) : (
          <p>
            {letters} will never be delivered. The records stay in {choice.topic}, but cannot be redriven.
          </p>
        )}
        {superseded > 0 && <p>{left}</p>}
        {matching === 1 && first && (
          <p class="line">
            <span class="mono">
              {first.partition}/{first.offset}
            </span>
            <strong>
              <Text text={first.key?.text ?? ''} />
            </strong>
            <Preview shown={first.value} />
          </p>
        )}
        <Table head={['*Error', 'Group', '#Letters']} rows={rows} empty="" />
        {errors.length > rows.length && <Note>And {counted(errors.length - rows.length, 'other error')}.</Note>}
      </>
    ),
    // `ends` limits the action to the letters in the preview.
    run: async () =>
      how === 'redrive'
        ? `Redrove ${counted((await call('redrive', { ...choice, ends })).redriven, 'dead letter')}.`
        : `Discarded ${counted((await call('discard', { ...choice, ends })).discarded, 'dead letter')}.`,
  }
}

export function LetterActions({ choice, all = '' }: { choice: Choice; all?: string }): JSX.Element {
  return (
    <span class="actions">
      {choice.offset !== undefined && (
        <EditLink topic={choice.topic} partition={choice.partition} offset={choice.offset} />
      )}
      <Action
        label={`Redrive${all}`}
        title="Redrive dead letters?"
        topic={choice.topic}
        isPrimary={all !== ''}
        plan={() => planFor('redrive', choice)}
      />
      <Action
        label={`Discard${all}`}
        title="Discard dead letters?"
        topic={choice.topic}
        isDestructive
        plan={() => planFor('discard', choice)}
      />
    </span>
  )
}

export function LettersView({ topic = '', source, group, pattern }: Params): JSX.Element {
  const choice = { topic, source, group, pattern }
  const overview = useLive().value
  const loaded = useCall('deadLetters', { ...choice, examineMax: EXAMINED_MAX }, 3000)
  return (
    <>
      <Heading kind="Dead letters" title={topic}>
        {Boolean(loaded.value?.count) && (
          <LetterActions choice={choice} all={pattern === undefined ? ' all' : ' these'} />
        )}
      </Heading>
      <Tabs topic={topic} current="letters" />
      <Await of={loaded}>
        {({ count: chosen, pending, isComplete, errors, letters }) => (
          <>
            <Card
              title="By error"
              aside={
                pattern === undefined ? (
                  `${upTo({ isComplete })}${count(pending)} pending`
                ) : (
                  <a href={href('letters', { topic })}>Show all {isComplete && count(pending)}</a>
                )
              }
            >
              <Table
                isComplete={isComplete && errors.length <= ERRORS_SHOWN}
                head={['*Error', 'Group', '#Letters', 'Last', '']}
                empty="No dead letter is pending."
                rows={errors
                  .slice(0, ERRORS_SHOWN)
                  .map(({ pattern, example, topic: source, group, count: each, lastAt }) => [
                    <a
                      key="error"
                      class="error"
                      title={example}
                      href={href('letters', { topic, source, group, pattern })}
                    >
                      <Text text={pattern} />
                    </a>,
                    <a key="group" href={failedByLink(overview, source, group)}>
                      <Text text={group} />
                    </a>,
                    count(each),
                    <Time key="last" ms={lastAt} isRelative />,
                    <LetterActions key="actions" choice={{ topic, source, group, pattern }} />,
                  ])}
              />
              {errors.length > ERRORS_SHOWN && <Note>These are the {ERRORS_SHOWN} most frequent errors.</Note>}
              {!isComplete && (
                <Note>
                  Only the oldest {count(EXAMINED_MAX)} of up to {count(pending)} are counted here.
                </Note>
              )}
            </Card>
            {letters.length > 0 && (
              <Card
                title="Letters"
                aside={chosen > letters.length ? `the oldest ${letters.length} of ${count(chosen)}` : count(chosen)}
              >
                <Table
                  isComplete={chosen <= letters.length}
                  head={['Offset', 'Failed', 'Key', '*Error and value', '']}
                  empty=""
                  rows={letters.map((record) => [
                    <RecordLink key="place" topic={topic} record={record} />,
                    <Time key="time" ms={record.timestamp} isRelative />,
                    <Key key="key" shown={record.key} />,
                    <span key="value" class="stack">
                      <Text text={record.deadLetter?.error ?? ''} />
                      <Preview shown={record.value} />
                      {record.value?.decodeError !== undefined && <span class="faint">not decoded</span>}
                    </span>,
                    <LetterActions
                      key="actions"
                      choice={{ topic, partition: record.partition, offset: record.offset }}
                    />,
                  ])}
                />
              </Card>
            )}
          </>
        )}
      </Await>
    </>
  )
}
