//! How invocations and completions become operations.

use checker_histories::readers::{Form, Operation, read_operations};

fn refused(text: &str) -> String {
    let form = Form::of(text).and_then(|form| form.ok_or_else(|| "nothing".to_owned()));
    form.and_then(|form| read_operations(text, form)).map(|operations| operations.len()).expect_err(text)
}

#[test]
fn lines_of_one_process_make_operations() {
    let edn = "{:process 0, :type :invoke, :f :read, :value nil}\n{:process 1, :type :invoke, :f :write, :value 3}\n\
               {:process :nemesis, :type :info, :f :start}\n{:process 0, :type :ok, :f :read, :value 3}\n\
               {:process 1, :type :info, :f :write, :value 3, :error :timeout}\n";
    let log = "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.core - Starting\n\
               INFO  jepsen.util - 1\t:invoke\t:write\t3\nINFO  jepsen.util - :nemesis\t:info\t:start\tnil\n\
               INFO  jepsen.util - 0\t:ok\t:read\t3\nINFO  jepsen.util - 1\t:info\t:write\t3\t:timeout\n";
    let vector = format!("[{edn}]");
    for text in [edn, log, &vector] {
        let form = Form::of(text).expect("a form").expect("something");
        let operations = read_operations(text, form).expect("a history");
        assert_eq!((operations.len(), operations.is_empty()), (2, false));
        let operations: Vec<Operation<'_>> = operations.iter().collect();
        let described: Vec<String> = operations
            .iter()
            .map(|op| {
                let (asked, answered) = (op.asked(), op.answered());
                format!(
                    "{} {} {asked} {answered} {:?} {} {:?}",
                    op.process, op.name, op.outcome, op.invoked, op.returned
                )
            })
            .collect();
        assert_eq!(described, ["0 read nil 3 Ok 0 Some(2)", "1 write 3 3 Unknown 1 Some(3)"], "{text}");
        assert_eq!(operations[1].error().map(ToString::to_string).as_deref(), Some(":timeout"));
        let (begun, ended) = if form == Form::Edn { (2, 5) } else { (3, 6) };
        assert_eq!(operations[1].lines(), (begun, Some(ended)));
        assert_eq!((operations[1].asked().line, operations[1].answered().line), (begun, ended));
    }
}

#[test]
fn contradictions_are_reported_with_their_line() {
    let invoke = "{:process 0, :type :invoke, :f :read, :key 1, :index 5}\n";
    let texts = [
        format!("{invoke}{{:process 0, :type :invoke, :f :write, :value 3}}"),
        "{:process 0, :type :ok, :f :read}".to_owned(),
        format!("{invoke}{{:process 0, :type :ok, :f :write}}"),
        format!("{invoke}{{:process 0, :type :ok, :f :read, :key 2}}"),
        format!("{invoke}{{:process 0, :type :ok, :f :read, :key 1, :index 4}}"),
        "{:process 0, :type :invoke, :f :read, :time 5}\n\n{:process 0, :type :ok, :f :read, :time 4}".to_owned(),
        format!("{invoke}{{:process 0, :type :ok, :f :re"),
        format!("{invoke}17"),
        "{:process 0, :type :maybe, :f :read}".to_owned(),
        "{:process \"0\", :type :ok, :f :read}".to_owned(),
        "{:type :ok, :f :read}".to_owned(),
        "{:process 1, :type :ok, :f 1}".to_owned(),
        "\n\nhello".to_owned(),
        "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.util - 0\t:ok".to_owned(),
        "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nINFO  jepsen.util - 0\t:ok\t:cas\t[1 2".to_owned(),
        "INFO  jepsen.util - 0\t:invoke\t:read\tnil\nIN".to_owned(),
        "INFO  jepsen.util - 0\t:invoke\t:read\tnil\t1\t2".to_owned(),
    ];
    let described: Vec<String> = texts.iter().map(|text| format!("{text}\n    {}", refused(text))).collect();
    insta::assert_snapshot!(described.join("\n"));
}

#[test]
fn a_text_without_operations_has_no_form() {
    assert_eq!(Form::of("\n  \n; a comment\n"), Ok(None));
    assert_eq!(Form::of("; about\n {:process 0"), Ok(Some(Form::Edn)));
    assert_eq!(Form::of("{ \"id\": 0"), Ok(Some(Form::JsonLines)));
    assert_eq!(Form::of("#jepsen.history.Op{:process 0"), Ok(Some(Form::Edn)));
}
