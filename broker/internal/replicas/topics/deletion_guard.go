package topics

// DeleteEnable is the broker setting that, when false, stops clients from deleting topics.
const DeleteEnable = "delete.topic.enable"
