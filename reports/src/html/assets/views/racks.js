/** A large cluster: its brokers by rack, each with the partitions that it leads, or led last. */

import { CLIENTS, byName } from '../scene.js';
import { atMost, box, counted, eventsOf, replayed, tile } from './parts.js';

/** @type {import('./parts.js').View} */
export const RACKS = {
  label: 'Racks',
  legend: [
    ['e2 full', '', 'a partition at its leader'],
    ['e1', '', 'a replica is missing in its ISR'],
    ['bad full', '!', 'no working leader'],
  ],
  prepare(run) {
    /** @type {() => Map<number, { event: number, leader: string }>} */
    const start = () => new Map();
    const stateAt = replayed(
      run,
      eventsOf(run, ['PartitionChanged', 'TopicDeleted']),
      start,
      (partitions, event, kind) => {
        const [index, known] = [run.partition(event), partitions.get(run.partition(event))];
        if (kind === 'TopicDeleted') {
          for (const one of run.partitions) if (one.topic === run.get(event, 'topic')) partitions.delete(one.index);
        } else if (
          !run.partitions[index].name.startsWith('__') &&
          (!known || run.get(event, 'partition_epoch') > run.get(known.event, 'partition_epoch'))
        ) {
          partitions.set(index, {
            event,
            leader: run.actors[run.nodeIndex.get(run.get(event, 'leader')) ?? -1] ?? known?.leader,
          });
        }
      },
    );
    const racks = new Map(run.nodes.map(({ id, name }) => [name, run.scenery.racks[id] ?? '']));
    return (time, { brokers, links }) => {
      const partitions = [...stateAt(time)];
      let offline = 0;
      /** @type {(broker: import('../scene.js').Broker) => HTMLElement} */
      const broker = ({ name, process, standing }) => {
        const isCut = links.some(
          ({ from, to, isCut }) => isCut && [from, to].includes(name) && [from, to].includes(CLIENTS),
        );
        const trouble = process === 'up' ? (isCut ? 'cut off' : '') : process;
        const tiles = partitions
          .filter(([, one]) => one.leader === name)
          .map(([index, { event }]) => {
            const look =
              trouble || run.get(event, 'leader') < 0
                ? 'bad full'
                : run.get(event, 'isr') < run.get(event, 'replicas')
                  ? 'e1'
                  : 'e2 full';
            return tile(look, look === 'bad full' ? '!' : '', run.partitions[index].name);
          });
        const lost = tiles.filter((one) => one.textContent).length;
        offline += lost;
        const title = [name, trouble || standing, lost ? `${lost} offline` : `leads ${tiles.length}`]
          .filter(Boolean)
          .join(' · ');
        return box(`node ${trouble && 'down'}`, box('name', title), box('tiles small', ...atMost(tiles, 80)));
      };
      const columns = [...new Set(brokers.map(({ name }) => racks.get(name) ?? ''))].sort(byName).flatMap((rack) => {
        const own = brokers.filter(({ name }) => racks.get(name) === rack).map(broker);
        return rack ? [box('rack', box('name', `rack ${rack}`), ...own)] : own;
      });
      return {
        headline: `${offline} of ${counted(partitions.length, 'partition')} without a working leader.`,
        body: [box('nodes', ...columns)],
      };
    };
  },
};
