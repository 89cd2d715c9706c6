/** Groups: partitions that move between the members of a consumer group, and the records that members of a share group hold. */

import { byName } from '../scene.js';
import { atMost, box, counted, eventsOf, hue, replayed, tenths, tile } from './parts.js';
import { sharePainters } from './shares.js';

/** @typedef {import('../older.js').Run} Run */

const MOST_GROUPS = 4;

/** @param {Run} run @param {string} group @param {number[]} events @returns {import('./parts.js').Painter} */
function consumerGroup(run, group, events) {
  /** `freed` has the time at which each partition last lost a member. @type {() => { owned: Map<number, number[]>, freed: Map<number, number>, coordinator: string }} */
  const start = () => ({ owned: new Map(), freed: new Map(), coordinator: '' });
  const stateAt = replayed(run, events, start, (state, event, kind) => {
    const [who, named] = [run.who[event], run.partitionList(event, 'partitions')];
    const before = state.owned.get(who) ?? [];
    for (const partition of [...before, ...named]) state.freed.set(partition, run.at[event]);
    if (kind === 'GroupChanged')
      state.coordinator = `coordinator ${run.actors[who]} · epoch ${run.get(event, 'epoch')}`;
    else if (kind === 'stop') state.owned.delete(who);
    else state.owned.set(who, kind === 'assign' ? named : before.filter((one) => !named.includes(one)));
  });
  return (time, { clients }) => {
    const { owned, freed, coordinator } = stateAt(time);
    const taken = [...owned.values()].flat();
    const free = [...freed.keys()].filter((one) => !taken.includes(one));
    const isOneTopic = new Set([...freed.keys()].map((one) => run.partitions[one].topic)).size === 1;
    /** @type {(name: string, look: string, partitions: number[]) => HTMLElement} */
    const row = (name, look, partitions) => {
      const tiles = partitions.map((one) => {
        const { name: full } = run.partitions[one];
        const isTwice = taken.indexOf(one) !== taken.lastIndexOf(one);
        const made = tile(`large ${isTwice ? 'bad full' : look}`, isOneTopic ? full.replace(/.*-/, '') : full, full);
        made.dataset.moves = `${group} ${full}`;
        return made;
      });
      return box(
        'node row',
        box('name', name),
        box(
          'tiles',
          ...atMost(
            tiles.sort((a, b) => byName(a.title, b.title)),
            60,
          ),
        ),
      );
    };
    const members = [...owned]
      .sort(([a], [b]) => byName(run.actors[a], run.actors[b]))
      .map(([who, partitions]) => {
        const name = run.actors[who].split('#')[0];
        const process = clients.find((one) => one.name === name)?.process ?? 'up';
        return row(process === 'up' ? name : `${name} · ${process}`, `${hue(who)} full`, partitions);
      });
    const longest = tenths(time - Math.min(...free.map((one) => freed.get(one) ?? time)));
    const working = [...owned.values()].filter((partitions) => partitions.length).length;
    return {
      headline: free.length
        ? `${group}: ${free.length} of ${counted(freed.size, 'partition')} without a consumer, for up to ${longest}.`
        : `${group}: ${working} of ${counted(owned.size, 'member')} with partitions.`,
      body: [box('soft', `Group ${group} · ${coordinator}`), row('no consumer', 'bad', free), ...atMost(members, 20)],
    };
  };
}

/** @type {import('./parts.js').View} */
export const GROUPS = {
  label: 'Groups',
  legend: [
    ['e0 full', '1', 'a partition of a member; in a share group, a record that member 1 holds'],
    ['bad full', '', 'two owners'],
    ['', '', 'available'],
    ['bad', '↺', 'available again'],
    ['done', '✓', 'accepted'],
    ['done', '✗', 'archived'],
  ],
  prepare(run, partition) {
    const events = eventsOf(run, ['assign', 'revoke', 'stop', 'GroupChanged']);
    const names = new Set(eventsOf(run, ['assign']).map((event) => run.text(event, 'group')));
    const painters = [
      ...sharePainters(run, partition),
      ...[...names].map((name) =>
        consumerGroup(
          run,
          name,
          events.filter((event) => [name, ''].includes(run.text(event, 'group'))),
        ),
      ),
    ];
    if (!painters.length) return null;
    return (time, scene) => {
      const drawn = painters.slice(0, MOST_GROUPS).map((paint) => paint(time, scene));
      const more =
        painters.length > MOST_GROUPS ? [box('skip', counted(painters.length - MOST_GROUPS, 'more group'))] : [];
      return {
        headline: drawn.map((one) => one.headline).join(' '),
        body: [...drawn.flatMap((one) => one.body), ...more],
      };
    };
  },
};
