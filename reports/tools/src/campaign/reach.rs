//! The reach of a campaign on its page.

use super::Reach;
use maud::{Html, html};
use reports::text::{counted, number};

const WIDTH: u64 = 420;
const HEIGHT: u64 = 220;

pub(crate) fn section(reach: &Reach) -> Option<Html> {
    let (sentence, curve) = (reach.sentence()?, reach.curve());
    let &(runs, signals) = curve.last()?;
    let points = String::from_iter(
        curve.iter().map(|(x, y)| format!("L{} {}", x * WIDTH / runs, HEIGHT - y * HEIGHT / signals)),
    );

    Some(html! {
        section {
            h2 { "What the runs reached" }
            p { (sentence) }
            .spreads.reach {
                figure {
                    svg role="img" aria-label="Coverage features by the number of runs" viewBox={ "-64 -14 " (WIDTH + 72) " " (HEIGHT + 36) } {
                        path.axis fill="none" d={ "M0 0V" (HEIGHT) "H" (WIDTH) } {}
                        path fill="none" d={ "M0 " (HEIGHT) (points) } {}
                        text x="-6" y="4" text-anchor="end" { (number(signals)) }
                        text x="-6" y="18" text-anchor="end" { "features" }
                        text x="-6" y=(HEIGHT + 16) text-anchor="end" { "0" }
                        text x=(WIDTH) y=(HEIGHT + 16) text-anchor="end" { (counted(runs, "run")) }
                    }
                }
                table {
                    tr { th { "area" } @for name in ["runs", "features", "in one run only", "new in the last quarter"] { th.n { (name) } } }
                    @for row in reach.rows() {
                        tr {
                            td { (row.feature) }
                            @for count in [row.runs, row.signals, row.reached_once, row.new_in_last_quarter] { td.n { (number(count)) } }
                        }
                    }
                }
            }
            p.soft {
                "A coverage feature is a rare event, a pair of such events, an API error, a state change or an effective fault. "
                "While the curve rises, more runs still reach new situations. A flat curve does not prove that no bug is left."
            }
        }
    })
}
