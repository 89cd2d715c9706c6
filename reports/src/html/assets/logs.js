/** The partition view: the log of each replica at one moment, record by record. */

const LOG_ROW = 44;
const LOG_LEFT = 150;
const LOG_TOP = 68;

/** Draws the logs of all replicas around their ends. `span` is the number of offsets to show, or 0 to fit. */
function drawLogs(canvas, history, state, time, span) {
  const logs = [...state.replicas].sort(([a], [b]) => a - b);
  const height = LOG_TOP + logs.length * LOG_ROW;
  const { context, width } = begin(canvas, height);
  const view = offsets(
    logs.map(([, log]) => log),
    span,
  );
  const cell = (width - LOG_LEFT - 8) / view.span;
  const x = (offset) => LOG_LEFT + Math.max(0, Math.min(view.span, offset - view.from)) * cell;
  const lost = history.lost.filter((record) => record.acknowledged <= time);
  const pen = { context, x, cell, view };

  drawOffsets(pen);
  if (state.acknowledged >= 0) drawAcknowledged(pen, state, lost);
  logs.forEach(([node, log], index) => {
    const top = LOG_TOP + index * LOG_ROW;
    const isUp = !state.down.has(node);
    const role = state.role(node);
    const isLeader = role.startsWith('leader');
    context.font = isLeader && isUp ? BOLD : PLAIN;
    context.fillStyle = palette.ink;
    context.fillText(shorten(context, history.run.actors[node], LOG_LEFT - 16), 8, top + 9);
    context.font = PLAIN;
    context.fillStyle = palette.soft;
    context.fillText(isUp ? role : 'process down', 8, top + 25);
    context.globalAlpha = isUp ? 1 : 0.45;
    drawLog(pen, log, lost, state.markers, top);
    context.globalAlpha = 1;
    if (isLeader && history.isTransactional && state.stable >= view.from && state.stable < log.high)
      drawStable(pen, state.stable, top);
  });
  canvas.ariaLabel = logs
    .map(([node, log]) => `${history.run.actors[node]}: log end ${log.end}, high watermark ${log.high}`)
    .join('; ');
}

/** The offsets to show: the ends of all logs, in steps that do not change with every record. */
function offsets(logs, span) {
  const last = Math.max(0, ...logs.flatMap((log) => [log.end, log.removed?.to ?? 0]));
  // High watermarks that are far behind are only named.
  const near = logs.map((log) => log.high).filter((high) => high > last - 60);
  // So is the end of what was deleted or compacted.
  near.push(...logs.map((log) => Math.max(log.start, log.cleaned, log.local ?? 0) - 12).filter((edge) => edge > Math.max(0, last - 150)));
  const first = Math.min(last, ...near, ...logs.map((log) => log.end));
  const size = span || 40 * 2 ** Math.ceil(Math.log2(Math.max(40, 1.3 * (last - first + 8)) / 40));
  const step = Math.max(1, Math.floor(size / 5));
  return { from: Math.max(0, Math.ceil((last + 2) / step) * step - size), span: size };
}

function drawOffsets({ context, x, cell, view }) {
  context.textAlign = 'center';
  const steps = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1e3, 2e3, 5e3, 1e4, 5e4, 1e5, 1e6];
  const step = steps.find((step) => step * cell >= 60) ?? 1e7;
  for (let offset = Math.ceil(view.from / step) * step; offset < view.from + view.span; offset += step) {
    label(context, String(offset), x(offset) + Math.min(cell, 30) / 2, 10, 90, palette.soft);
    context.fillRect(x(offset) + Math.min(cell, 30) / 2, 18, 1, 4);
  }
  context.textAlign = 'left';
  label(context, 'offset', 8, 10, 100, palette.soft);
}

/** What producers know: which records were acknowledged, and which of them are lost in the end. */
function drawAcknowledged({ context, x, view }, state, lost) {
  label(context, 'acknowledged', 8, 36, 140, palette.ink);
  context.fillStyle = palette.good;
  context.fillRect(x(view.from), 33, x(state.acknowledged + 1) - x(view.from), 6);
  context.fillStyle = palette.bad;
  for (const { offset } of lost) {
    if (offset >= view.from) context.fillRect(x(offset), 29, Math.max(2, x(offset + 1) - x(offset) - 1), 14);
  }
}

function drawLog({ context, x, cell, view }, log, lost, markers, top) {
  const size = 26;
  const records = (from, to, color) => {
    context.fillStyle = color;
    const [first, last] = [Math.max(from, view.from), Math.min(to, view.from + view.span)];
    if (cell < 5) {
      if (last > first) context.fillRect(x(first), top, Math.max(1, x(last) - x(first)), size);
      return;
    }
    for (let offset = first; offset < last; offset++) context.fillRect(x(offset), top, cell - 1, size);
  };
  context.strokeStyle = palette.line;
  context.strokeRect(x(view.from) + 0.5, top + 0.5, x(view.from + view.span) - x(view.from) - 1, size - 1);
  for (const part of log.parts) records(Math.max(part.from, log.start), part.to, epochColor(part.epoch));
  if (log.removed) records(log.removed.from, log.removed.to, hatch(context));
  drawCleanup({ context, x, view }, log, top, size);
  for (const record of lost) drawLost({ context, x, view }, log, record, top, size);
  context.textAlign = 'center';
  for (let offset = Math.max(view.from, log.start); offset < log.end && cell >= 9; offset++) {
    const text = markers.get(offset) ?? (cell >= 30 ? String(offset) : '');
    if (text) label(context, text, x(offset) + cell / 2, top + 13, cell, palette.onColor);
  }
  context.textAlign = 'left';
  if (log.high >= view.from) drawHighWatermark(context, x(log.high), top, size);
  else {
    context.fillStyle = palette.card;
    context.fillRect(x(view.from) + 4, top + 5, context.measureText(`◂ high watermark ${log.high}`).width + 8, 16);
    label(context, `◂ high watermark ${log.high}`, x(view.from) + 8, top + 13, 300, palette.ink);
  }
}

/** Names what retention has deleted, and underlines what the log cleaner has compacted. */
function drawCleanup({ context, x, view }, log, top, size) {
  if (log.start > view.from) {
    const room = x(log.start) - x(view.from) - 12;
    label(context, `deleted below ${log.start}`, x(view.from) + 6, top + 13, room, palette.soft);
  }
  const from = Math.max(log.start, view.from);
  const [until, what] = log.local > from ? [log.local, 'only in the store'] : [log.cleaned, 'compacted'];
  if (until <= from) return;
  const [left, right] = [x(from), x(until) - 1];
  context.fillStyle = palette.card;
  context.fillRect(left, top + size - 13, right - left, 12);
  context.fillStyle = palette.ink;
  context.fillRect(left, top + size - 1, right - left, 2);
  context.fillRect(right - 2, top + size - 13, 2, 12);
  label(context, `${what} below ${until}`, left + 6, top + size - 7, right - left - 12, palette.ink);
}

/** Consumers can read up to here. */
function drawHighWatermark(context, x, top, size) {
  context.fillStyle = palette.ink;
  context.fillRect(x - 1, top - 4, 2, size + 8);
  context.beginPath();
  context.moveTo(x - 5, top - 6);
  context.lineTo(x + 5, top - 6);
  context.lineTo(x, top);
  context.fill();
}

/** Consumers with read_committed can read up to here. */
function drawStable({ context, x }, offset, top) {
  context.strokeStyle = palette.ink;
  context.setLineDash([3, 3]);
  context.lineWidth = 2;
  context.beginPath();
  context.moveTo(x(offset), top - 4);
  context.lineTo(x(offset), top + 32);
  context.stroke();
  context.setLineDash([]);
  context.lineWidth = 1;
}

/** An acknowledged record: framed where this log still has it, a red cross where it does not. */
function drawLost({ context, x, view }, log, { offset, leader_epoch: epoch }, top, size) {
  if (offset < Math.max(view.from, log.start)) return;
  const part = log.parts.find((part) => part.from <= offset && offset < part.to);
  const [left, width] = [x(offset), Math.max(2, x(offset + 1) - x(offset) - 1)];
  if (part && part.epoch === epoch) {
    context.strokeStyle = palette.bad;
    context.lineWidth = 2;
    context.strokeRect(left + 1, top + 1, Math.max(1, width - 2), size - 2);
    context.lineWidth = 1;
    return;
  }
  context.fillStyle = palette.bad;
  // Another record has this offset now.
  if (part) context.fillRect(left, top + size - 6, width, 6);
  else context.fillRect(left, top, width, size);
  if (width < 9 || part) return;
  context.strokeStyle = palette.onColor;
  context.beginPath();
  context.moveTo(left + 4, top + 8);
  context.lineTo(left + width - 4, top + size - 8);
  context.moveTo(left + width - 4, top + 8);
  context.lineTo(left + 4, top + size - 8);
  context.stroke();
}
